"""A real file system that can be stalled and filled, and can lose power."""

import contextlib
import fcntl
import os
import shutil
import struct
import subprocess
import threading
from pathlib import Path

from lab import Failed
from lab.wait import wait_until

from .host import SharedCondition

EXT4_IOC_SHUTDOWN, FLUSH_JOURNAL, FLUSH_NOTHING = 0x8004587D, 1, 2


class Disk:
    """ext4 on a loop device. While the disk is stalled, a process that writes to it blocks and cannot be killed."""

    def __init__(self, path: Path, image: Path, megabytes: int) -> None:
        self.path, self.stalled = path, SharedCondition(self._freeze, self.thaw)
        self.full = SharedCondition(self._fill, self._free)
        # The file system is mounted unless a power cycle holds this lock.
        self._image, self._mounted = image, threading.RLock()
        self._freezer: subprocess.Popen[bytes] | None = None
        path.mkdir()
        with image.open('wb') as file:
            file.truncate(megabytes << 20)
        subprocess.check_call(['mkfs.ext4', '-q', '-m0', '-J', 'size=4', '-N', '30000', image])
        self._mount()
        shutil.chown(path, 'postgres')

    def _mount(self) -> None:
        subprocess.check_call(['mount', '-o', 'loop,noatime,noinit_itable', self._image, self.path])

    def sync(self) -> None:
        with self._mounted:
            subprocess.check_call(['sync', '--file-system', self.path])

    def erase(self, directories: tuple[str, ...]) -> None:
        """Replace the contents with empty directories."""
        with self._mounted:
            self.thaw()
            for path in self.path.iterdir():
                shutil.rmtree(path) if path.is_dir() else path.unlink()
            for name in directories:
                (self.path / name).mkdir(0o700)
                shutil.chown(self.path / name, 'postgres')
            self.sync()

    def cycle_power(self, commits_journal: bool) -> None:
        """Discard the writes that were not synced. No process may be using the disk.

        ext4 commits its journal every five seconds, so new names can survive without their contents.
        """
        with self._mounted:
            self.thaw()
            descriptor = os.open(self.path, os.O_RDONLY)
            try:
                # Without the mount, the call would shut down the host's own file system.
                if os.fstat(descriptor).st_dev == self.path.parent.stat().st_dev:
                    raise Failed(f'"{self.path}" is not mounted')
                fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack('I', FLUSH_JOURNAL if commits_journal else FLUSH_NOTHING))
            finally:
                os.close(descriptor)
            subprocess.check_call(['umount', '--lazy', self.path])
            wait_until(f'"{self.path}" is unused', lambda: not subprocess.check_output(['losetup', '-j', self._image]), 120)
            self._mount()

    def _freeze(self) -> None:
        # A separate process thaws the file system when its input ends, so a killed harness leaves no process blocked.
        script = 'trap "" INT TERM; mountpoint -q "$PWD" && fsfreeze -f . && echo frozen && { read -r _; fsfreeze -u .; }'
        with self._mounted:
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
        with self._mounted, contextlib.suppress(OSError), (self.path / 'ballast').open('wb') as file:
            # The call fails, but keeps the blocks that it has allocated.
            os.posix_fallocate(file.fileno(), 0, self._image.stat().st_size)

    def _free(self) -> None:
        with self._mounted:
            (self.path / 'ballast').unlink(missing_ok=True)
            self.sync()
