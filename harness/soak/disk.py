"""A real file system that can be stalled and filled."""

import contextlib
import os
import shutil
import subprocess
from pathlib import Path

from lab import Failed

from .host import SharedCondition


class Disk:
    """ext4 on a loop device. While the disk is stalled, a process that writes to it blocks and cannot be killed."""

    def __init__(self, path: Path, image: Path, megabytes: int) -> None:
        self.path, self.stalled = path, SharedCondition(self._freeze, self.thaw)
        self.full = SharedCondition(self._fill, lambda: (path / 'ballast').unlink(missing_ok=True))
        self._freezer: subprocess.Popen[bytes] | None = None
        path.mkdir()
        with image.open('wb') as file:
            file.truncate(megabytes << 20)
        subprocess.check_call(['mkfs.ext4', '-q', '-m0', '-O', '^has_journal', '-N', '30000', image])
        subprocess.check_call(['mount', '-o', 'loop,noatime,noinit_itable', image, path])
        shutil.chown(path, 'postgres')

    def _freeze(self) -> None:
        # A separate process thaws the file system when its input ends, so a killed harness leaves no process blocked.
        script = 'trap "" INT TERM; fsfreeze -f . && echo frozen && { read -r _; fsfreeze -u .; }'
        self._freezer = subprocess.Popen(
            ['sh', '-c', script], cwd=self.path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
        )
        if not (self._freezer.stdout and self._freezer.stdout.readline()):
            raise Failed(f'could not freeze "{self.path}"')

    def thaw(self) -> None:
        freezer, self._freezer = self._freezer, None
        if freezer:
            freezer.communicate()

    def _fill(self) -> None:
        with contextlib.suppress(OSError), (self.path / 'ballast').open('wb') as file:
            # The call fails, but keeps the blocks that it has allocated.
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(self.path).total)
