"""A database host with its agent, PostgreSQL and disks."""

from __future__ import annotations

import contextlib
import json
import shutil
import signal
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lab.network import VirtualNetwork
from lab.processes import Process, send_signal, stat_fields
from lab.rest import http
from lab.sandbox import Sandbox

from .cluster_setup import TESTED, Setup
from .configuration import REST_PORT, local_configuration
from .disk import Disk
from .host import Host, SharedCondition
from .sql import Rows, Session

# Matches the postmaster and its children.
POSTGRES = r'^\S*postgres(:| -D)'
# A wrapper delays these invocations while the program is held. The values are shell patterns for the arguments.
HOLDABLE = {
    'postgres': '-D*--config*',
    'pg_basebackup': '*--pgdata*|*-D*',
    'pg_rewind': '*-D*|*--target-pgdata*',
    'pgbackrest': '*" backup"*|*" restore"*|backup*|restore*',
}


class Node(Host):
    """`is_primary` and `is_streaming` are the latest observations of the workload's probe."""

    def __init__(self, setup: Setup, index: int, sandbox: Sandbox, network: VirtualNetwork) -> None:
        member = setup.members[index]
        self.dir, self.program, self.tags = sandbox.dir / member.name, member.program, member.tags
        self.dir.mkdir()
        # An upgrade requires 1 GB of free space.
        self.disk = Disk(self.dir / 'disk', sandbox.dir / f'volatile/disk{index}', 1536 if setup.is_upgradable else 1024)
        self.log_disk = Disk(self.dir / 'log', sandbox.dir / f'volatile/log{index}', 256)
        super().__init__(member.name, network.address(index + 1), sandbox, network)
        self.data, self.log = self.dir / 'disk/data', self.dir / 'log/agent.log'
        self.configuration: dict[str, Any] = local_configuration(setup, index, self.address, self.dir)
        self.environment = sandbox.minimal_environment | {'PATH': f'{self.dir}/bin:{sandbox.minimal_environment["PATH"]}'}
        self.is_primary = self.is_streaming = self.is_exit_expected = False
        self.agent: Process | None = None
        self.crashes: list[int] = []
        self._starting = threading.Lock()
        # A tablespace has the same path on every node, and the other nodes' disks are hidden.
        self._binds = [
            (self.disk.path / 'mnt', sandbox.dir / 'mnt'),
            *((sandbox.dir / 'empty', sandbox.dir / other.name) for other in setup.members if other is not member),
        ]
        self.held = {name: SharedCondition(flag.touch, flag.unlink) for name in HOLDABLE for flag in [self.dir / f'hold-{name}']}

    @property
    def is_tested(self) -> bool:
        return self.program == TESTED

    @property
    def is_agent_running(self) -> bool:
        return self.agent is not None and self.agent.poll() is None

    def install(self, postgres: Path, shared_settings: dict[str, Any]) -> None:
        """Create the node's files. `postgres` is the directory of PostgreSQL's programs."""
        (self.dir / 'bin').mkdir()
        programs = {path.name: path for path in postgres.iterdir()} | {'pgbackrest': Path(shutil.which('pgbackrest') or '')}
        for name, path in programs.items():
            if name in HOLDABLE:
                self._write_script(
                    name,
                    f'case "$*" in {HOLDABLE[name]})\n    echo "soak: starting {name}" >> "{self.log}"\n'
                    f'    while [ -e "{self.dir}/hold-{name}" ]; do sleep 0.2; done\nesac\nexec "{path}" "$@"',
                )
            else:
                (self.dir / 'bin' / name).symlink_to(path)
        self._write_script('on-reload', f'echo "soak: on_reload" >> "{self.log}"')
        self.log.touch()
        self.erase_disk()
        for path in (self.dir, self.log):
            shutil.chown(path, 'postgres')
        self.configuration |= shared_settings
        self.write_configuration()

    def _write_script(self, name: str, body: str) -> None:
        (self.dir / 'bin' / name).write_text(f'#!/bin/sh\n{body}\n')
        (self.dir / 'bin' / name).chmod(0o755)

    def write_configuration(self) -> None:
        (self.dir / 'patroni.new').write_text(json.dumps(self.configuration, indent=2, ensure_ascii=False))
        (self.dir / 'patroni.new').replace(self.dir / 'patroni.yml')

    def erase_disk(self) -> None:
        for path in self.disk.path.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
        for path in (self.disk.path / 'mnt', self.disk.path / 'mnt/tablespace'):
            path.mkdir(0o700)
            shutil.chown(path, 'postgres')

    def start(self) -> None:
        with self._starting:
            if self.kept_down.is_active or self.is_agent_running:
                return
            if self.agent and not self.is_exit_expected:
                self.crashes.append(self.agent.returncode)
            self.is_exit_expected = False
            command = [self.sandbox.dir / 'programs' / self.program / 'patroni', self.dir / 'patroni.yml']
            self.agent = self.spawn(self.log, command, self.environment, self._binds)

    def signal_agent(self, number: int) -> Process:
        """Send a signal that ends the agent, and return the agent's process."""
        with self._starting:
            assert self.agent
            self.is_exit_expected |= self.agent.poll() is None
            self.agent.send_signal(number)
            return self.agent

    def kill(self) -> None:
        with self._starting:
            self.is_exit_expected = True
            super().kill()
            if self.agent:
                self.agent.wait()

    def postmasters(self) -> list[int]:
        pids = self.processes(POSTGRES)
        return [pid for pid in self.processes(r'^\S*postgres -D') if (fields := stat_fields(pid)) and int(fields[1]) not in pids]

    @contextlib.contextmanager
    def overriding(self, name: str, value: object) -> Iterator[None]:
        """Set a PostgreSQL parameter on this node only, without the agent."""

        def write(text: str) -> None:
            (self.dir / 'overrides.conf').write_text(text)
            # A postmaster that has no children yet might have no signal handlers either.
            for pid in self.postmasters() if self.processes('^postgres: ') else []:
                send_signal(pid, signal.SIGHUP)

        write(f'{name} = {value}\n')
        try:
            yield
        finally:
            write('')

    def session(self, timeout: float, settings: str = '') -> Session:
        return Session(self.dir, timeout, settings)

    def query(self, sql: str, timeout: float = 10) -> Rows | None:
        """Run statements in a new session. Return None after an error or a timeout."""
        with contextlib.suppress(OSError), self.session(timeout) as session:
            return session.query(sql)
        return None

    def request(self, path: str, method: str = 'GET', body: object = None, timeout: float = 5) -> tuple[int, str]:
        """Send a REST request from the node itself, so that no network fault affects it."""
        with self.network.inside(self.address):
            return http(f'http://{self.address}:{REST_PORT}/{path}', method, body, timeout)
