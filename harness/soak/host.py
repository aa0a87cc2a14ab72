"""A simulated host: a network namespace and a cgroup."""

from __future__ import annotations

import contextlib
import itertools
import re
import shlex
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path

from lab import Failed
from lab.network import Impairment, VirtualNetwork
from lab.processes import Process, command_line
from lab.sandbox import Sandbox
from lab.wait import poll

from .limits import Limits


def cgroup_root() -> Path:
    for line in Path('/proc/mounts').read_text().splitlines():
        if line.split()[2] == 'cgroup2':
            return Path(line.split()[1])
    raise Failed('no cgroup2 file system is mounted')


class SharedCondition:
    """A condition that lasts from the entry of the first user to the exit of the last, so that faults can overlap."""

    def __init__(self, begin: Callable[[], object], end: Callable[[], object]) -> None:
        self._begin, self._end, self._lock, self._users = begin, end, threading.Lock(), 0

    @property
    def is_active(self) -> bool:
        return self._users > 0

    def __enter__(self) -> None:
        with self._lock:
            self._users += 1
            if self._users == 1:
                self._begin()

    def __exit__(self, *_: object) -> None:
        with self._lock:
            self._users -= 1
            if self._users == 0:
                self._end()


class Host:
    """Processes are frozen through their cgroup, because SIGCONT would also resume a server that the agent has suspended."""

    def __init__(self, name: str, address: str, sandbox: Sandbox, network: VirtualNetwork, has_limits: bool = False) -> None:
        self.name, self.address, self.network, self.sandbox = name, address, network, sandbox
        self._cgroup, self._subgroups = cgroup_root() / f'{sandbox.dir.name}-{address}', itertools.count()
        self._cgroup.mkdir()
        self.limits = Limits(self._cgroup.name, has_limits)
        groups = [self._cgroup, *self.limits.groups.values()]
        # A command with this prefix runs in the host's cgroups.
        self._enter = [word for group in groups for word in ('sh', '-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', str(group))]
        # A separate process removes the cgroups when its input ends, so a killed harness leaves no frozen process behind.
        script = (
            'trap "" INT HUP TERM; read -r _; echo 1 > cgroup.kill; while grep -q "populated 1" cgroup.events; do sleep 0.1; done'
        )
        self._remover = subprocess.Popen(
            ['sh', '-c', script + '; find "$@" -depth -type d -delete', 'sh', *groups],
            cwd=self._cgroup,
            stdin=subprocess.PIPE,
            start_new_session=True,
        )
        freezer = self._cgroup / 'cgroup.freeze'
        self.frozen = SharedCondition(lambda: freezer.write_text('1'), lambda: freezer.write_text('0'))
        # While this condition is active, nothing starts the host's service.
        self.kept_down = SharedCondition(lambda: None, self.start)

    def start(self) -> None:
        """Start the host's service unless it is running."""
        raise NotImplementedError

    def spawn(
        self,
        log: Path,
        command: Sequence[object],
        environment: Mapping[str, str],
        binds: Sequence[tuple[Path, Path]] = (),
        unmounts: Sequence[Path] = (),
    ) -> Process:
        """Start a process on the host as the unprivileged user. `binds` and `unmounts` apply only to this process tree."""
        script = f'{shlex.join(["umount", "--quiet", "--lazy", *map(str, unmounts)])}; ' if unmounts else ''
        script += ''.join(f'{shlex.join(["mount", "--bind", str(source), str(target)])} && ' for source, target in binds)
        mount = ['unshare', '--mount', 'sh', '-c', script + 'exec "$@"', 'sh'] if binds else []
        with self.network.inside(self.address):
            return self.sandbox.spawn(
                log, *self._enter, *mount, *self.sandbox.as_user, *command, env=environment, switch_user=False
            )

    def processes(self, pattern: str = '') -> list[int]:
        """Return the processes whose command line matches `pattern`."""
        pids: list[int] = []
        for file in [self._cgroup / 'cgroup.procs', *self._cgroup.glob('*/cgroup.procs')]:
            with contextlib.suppress(OSError):
                pids += map(int, file.read_text().split())
        return [pid for pid in pids if not pattern or re.search(pattern, command_line(pid))]

    @contextlib.contextmanager
    def freezing(self, select: Callable[[], list[int]]) -> Iterator[set[int]]:
        """Freeze the selected processes, including those that start later. Provide the PIDs that have been frozen."""
        frozen: set[int] = set()
        group, done = self._cgroup / str(next(self._subgroups)), threading.Event()
        group.mkdir()
        (group / 'cgroup.freeze').write_text('1')

        def collect() -> None:
            while not done.is_set():
                for pid in select():
                    with contextlib.suppress(OSError):
                        (group / 'cgroup.procs').write_text(str(pid))
                        frozen.add(pid)
                time.sleep(0.2)

        collector = threading.Thread(target=collect, daemon=True)
        collector.start()
        try:
            yield frozen
        finally:
            done.set()
            collector.join()
            (group / 'cgroup.freeze').write_text('0')

    def isolated(self, addresses: Sequence[str] | None = None) -> AbstractContextManager[None]:
        """Drop the packets between this host and `addresses`, by default all."""
        return self.network.impaired(Impairment(self.address, tuple(self.network.addresses if addresses is None else addresses)))

    def kill(self) -> None:
        """Kill all processes at once, and wait until they have exited."""
        (self._cgroup / 'cgroup.kill').write_text('1')
        # A process that waits for a stalled disk exits only when the stall has ended.
        poll(lambda: not self.processes(), 120, 0.02)

    def remove(self) -> None:
        self._remover.communicate()
