"""A simulated host: a process tree in network, mount, PID, UTS and IPC namespaces of its own."""

import signal
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import IO

from lab import Failed
from lab.processes import command_line, descendants, send_signal
from lab.wait import wait_until


def run(*command: object, text: str | None = None, stdin: IO[bytes] | None = None) -> str:
    arguments = [str(argument) for argument in command]
    result = subprocess.run(arguments, input=text, stdin=stdin, capture_output=True, text=True, timeout=600, check=False)
    if result.returncode:
        raise Failed(f'{" ".join(arguments)}: {result.stdout}{result.stderr}')
    return result.stdout


class Host:
    """The namespaces have no names, so they and their mounts, devices and firewall rules disappear with the host's first process."""

    def __init__(self, directory: Path, name: str) -> None:
        self.name, self._directory = name, directory
        # The path is also an argument of the host's `unshare` process, which distinguishes that process from a reused PID.
        self._pid_file = directory / 'pids' / name

    @property
    def _parent(self) -> int | None:
        pid = int(self._pid_file.read_text()) if self._pid_file.exists() else None
        return pid if pid and f' {self._pid_file} ' in command_line(pid) else None

    @property
    def is_running(self) -> bool:
        return self._parent is not None

    @property
    def pid(self) -> int:
        """The host's first process, as this machine sees it."""
        if not (parent := self._parent):
            raise Failed(f'host "{self.name}" of "{self._directory}" is not running')
        return wait_until(f'host "{self.name}" has a process', lambda: descendants(parent), 30, 0.02)[0]

    def start(self, command: Sequence[object], environment: Mapping[str, str], prepare: Callable[[], None],
              descriptors: Sequence[int] = ()) -> None:
        """Create the namespaces, call `prepare`, and then run `command` as the first process."""
        unshare = ['unshare', '--net', '--pid', '--mount', '--uts', '--ipc', '--fork', '--kill-child', '--mount-proc']
        gate = ['sh', '-c', 'read -r _ && exec "$@"', str(self._pid_file)]
        with (self._directory / 'logs' / self.name).open('a') as log:
            process = subprocess.Popen([*unshare, *gate, *map(str, command)], cwd=self._directory, env=environment,
                                       stdin=subprocess.PIPE, stdout=log, stderr=log, pass_fds=descriptors, start_new_session=True)
        assert process.stdin
        with process.stdin as release:
            self._pid_file.write_text(str(process.pid))
            wait_until(f'host "{self.name}" starts', lambda: self.is_running, 30, 0.02)
            prepare()
            release.write(b'\n')

    def kill(self) -> None:
        if parent := self._parent:
            # `unshare` exits only after the kernel has removed every process of the namespace.
            send_signal(next(iter(descendants(parent)), parent), signal.SIGKILL)
            wait_until(f'the processes of host "{self.name}" have exited', lambda: not self.is_running, 120)
        self._pid_file.unlink(missing_ok=True)

    def run(self, *command: object, text: str | None = None, stdin: IO[bytes] | None = None) -> str:
        return run('nsenter', '--target', self.pid, '--mount', '--pid', '--net', *command, text=text, stdin=stdin)
