"""The etcd launcher."""
from __future__ import annotations

import signal
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from . import Failed
from .ports import free_port
from .processes import Process
from .rest import http
from .wait import wait_until


@dataclass
class Etcd:
    """An etcd member that can be stopped and started again with its data. Without `initial_cluster`, it is the only one."""
    name: str
    data_dir: Path | str
    port: int = field(default_factory=free_port)
    peer_port: int = field(default_factory=free_port)
    host: str = '127.0.0.1'
    peer_host: str = '127.0.0.1'
    binary: Path | str = 'etcd'
    options: Sequence[str] = ()
    initial_cluster: str = ''
    process: Process | None = field(default=None, init=False)

    @property
    def url(self) -> str:
        return f'http://{self.host}:{self.port}'

    @property
    def peer_url(self) -> str:
        return f'http://{self.peer_host}:{self.peer_port}'

    @property
    def command(self) -> list[str]:
        peer = self.peer_url
        return [str(self.binary), f'--name={self.name}', f'--data-dir={self.data_dir}', f'--listen-client-urls={self.url}',
                f'--advertise-client-urls={self.url}', f'--listen-peer-urls={peer}', f'--initial-advertise-peer-urls={peer}',
                '--initial-cluster=' + (self.initial_cluster or f'{self.name}={peer}'), *self.options]

    def start(self, spawn: Callable[[list[str]], Process], timeout: float = 90) -> None:
        """Start etcd and wait until it is healthy. `spawn` runs the command and determines its user, environment and log."""
        process = self.process = spawn(self.command)

        def is_healthy() -> bool:
            if process.poll() is not None:
                raise Failed(f'etcd exited with status {process.returncode}')
            return http(f'{self.url}/health')[0] == 200
        try:
            wait_until('etcd is healthy', is_healthy, timeout)
        except BaseException:
            self.stop()
            raise

    def send_signal(self, number: int) -> None:
        if self.process:
            self.process.send_signal(number)

    def stop(self) -> None:
        """Terminate etcd, even if it is suspended, and wait until it has exited."""
        if self.process:
            self.process.send_signal(signal.SIGCONT)
            self.process.terminate()
            try:
                self.process.wait(10)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
