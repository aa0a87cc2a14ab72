"""A database host with its agent, PostgreSQL and disks."""

from __future__ import annotations

import contextlib
import json
import shutil
import signal
import subprocess
import threading
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lab.network import VirtualNetwork
from lab.processes import Process, send_signal, stat_fields
from lab.rest import http
from lab.sandbox import Sandbox

from .cluster_setup import TESTED, MemberSetup, Setup, Slowness
from .configuration import REST_PORT, local_configuration
from .disk import Disk
from .host import Host, SharedCondition
from .sql import Rows, Session
from .wal import LocalWAL, read_wal

# Matches the postmaster and its children.
POSTGRES = r'^\S*postgres(:| -D)'
# A wrapper delays these invocations while the program is held. The values are shell patterns for the arguments.
HOLDABLE = {
    'postgres': '-D*--config*',
    'pg_basebackup': '*--pgdata*|*-D*',
    'pg_rewind': '*-D*|*--target-pgdata*',
    'pgbackrest': '*" backup"*|*" restore"*|backup*|restore*',
}
# The library that `slow_postgres.c` compiles to, in the directory of a run that has slow steps.
SLOW_LIBRARY = 'slow_postgres.so'


class Node(Host):
    """`is_primary` and `is_streaming` are the latest observations of the workload's probe.

    `has_clients` is false during a drill of the node's standby cluster, whose writes are discarded.
    `wal_at_crash` is what a crashed primary had before its agent started, until the server is a primary or streams again.
    """

    def __init__(self, setup: Setup, member: MemberSetup, address: str, sandbox: Sandbox, network: VirtualNetwork) -> None:
        self.apply_delay, self.is_member, self.has_clients = member.apply_delay, not member.is_spare, True
        self.dir, self.program, self.tags = sandbox.dir / member.name, member.program, member.tags
        self.dir.mkdir()
        # An upgrade requires 1 GB of free space.
        self.disk = Disk(self.dir / 'disk', sandbox.dir / f'volatile/disk-{address}', 1536 if setup.is_upgradable else 1024)
        self.log_disk = Disk(self.dir / 'log', sandbox.dir / f'volatile/log-{address}', 256)
        super().__init__(member.name, address, sandbox, network, setup.is_overloaded)
        self.data, self.log = self.dir / 'disk/data', self.dir / 'log/agent.log'
        self.configuration: dict[str, Any] = local_configuration(setup, member, self.address, self.dir)
        self.environment = sandbox.minimal_environment | {'PATH': f'{self.dir}/bin:{sandbox.minimal_environment["PATH"]}'}
        self.is_primary = self.is_streaming = self.is_exit_expected = False
        self.agent: Process | None = None
        self.crashes: list[int] = []
        self.wal_at_crash: LocalWAL | None = None
        self._uses_rewind, self._is_overloaded = setup.uses_rewind, setup.is_overloaded
        self._starting = threading.Lock()
        others = [sandbox.dir / other.name for other in setup.all_members if other != member]
        # A mount in this node's namespace would keep another node's disk in use after a power loss.
        self._unmounts = [other / 'disk' for other in others]
        # A tablespace has the same path on every node, and the other nodes' disks are hidden.
        self._binds = [
            (self.disk.path / 'mnt', sandbox.dir / 'mnt'),
            *((sandbox.dir / 'empty', other) for other in others),
        ]
        # The members of an embedded DCS share one host.
        if setup.dcs != 'embedded':
            self._binds.append((self.dir / 'boot_id', Path('/proc/sys/kernel/random/boot_id')))
        self.held = {name: SharedCondition(flag.touch, flag.unlink) for name in HOLDABLE for flag in [self.dir / f'hold-{name}']}
        self.slow_replay = SharedCondition((self.dir / 'delays.replay').touch, (self.dir / 'delays.replay').unlink)

    @property
    def is_tested(self) -> bool:
        return self.program == TESTED

    @property
    def is_agent_running(self) -> bool:
        return self.agent is not None and self.agent.poll() is None

    @property
    def bin_dir(self) -> Path:
        return Path(self.configuration['postgresql']['bin_dir'])

    def install(self, postgres: Path, pgbackrest: Path, shared_settings: dict[str, Any]) -> None:
        """Create the node's files. `postgres` is the directory of PostgreSQL's programs."""
        self._link_programs([*postgres.iterdir(), pgbackrest])
        self._write_script('on-reload', f'echo "soak: on_reload" >> "{self.log}"')
        self._renew_boot_id()
        self.log.touch()
        self.erase_disk()
        for path in (self.dir, self.log):
            shutil.chown(path, 'postgres')
        self.configuration |= shared_settings
        self.write_configuration()

    def use_postgres(self, postgres: Path) -> None:
        """Point `bin_dir` to another version. The change takes effect at the next reload."""
        self.configuration['postgresql']['bin_dir'] = f'{self.dir}/bin-{postgres.parent.name}'
        self._link_programs(list(postgres.iterdir()))
        self.write_configuration()

    def _link_programs(self, programs: list[Path]) -> None:
        self.bin_dir.mkdir()
        library = self.sandbox.dir / SLOW_LIBRARY
        preload = f'export LD_PRELOAD="{library}" SOAK_DELAYS="{self.dir}/delays"\n' if library.exists() else ''
        for path in programs:
            if (name := path.name) in HOLDABLE:
                self._write_script(
                    name,
                    f'case "$*" in {HOLDABLE[name]})\n    echo "soak: starting {name} $*" >> "{self.log}"\n'
                    f'    while [ -e "{self.dir}/hold-{name}" ]; do sleep 0.2; done\nesac\n{preload}exec "{path}" "$@"',
                )
            elif name:
                (self.bin_dir / name).symlink_to(path)

    def _write_script(self, name: str, body: str) -> None:
        (self.bin_dir / name).write_text(f'#!/bin/sh\n{body}\n')
        (self.bin_dir / name).chmod(0o755)

    def slow_down(self, slowness: Slowness, lagging_client: str) -> None:
        """`lagging_client` is the address to which this node sends WAL late, or * for all addresses."""
        checkpoints = f'{slowness.shutdown_checkpoint} {slowness.first_checkpoint}'
        (self.dir / 'delays').write_text(f'{checkpoints} {slowness.crash_recovery} {slowness.lag} {lagging_client}\n')

    def _renew_boot_id(self) -> None:
        (self.dir / 'boot_id').write_text(f'{uuid.uuid4()}\n')

    def write_configuration(self) -> None:
        (self.dir / 'patroni.new').write_text(json.dumps(self.configuration, indent=2, ensure_ascii=False))
        (self.dir / 'patroni.new').replace(self.dir / 'patroni.yml')

    def erase_disk(self) -> None:
        self.disk.erase(('mnt', 'mnt/tablespace'))

    def lose_power(self, commits_journal: bool) -> None:
        """Kill all processes, discard the unsynced writes and change the boot ID. The caller must keep the node down."""
        self.kill()
        self.disk.cycle_power(commits_journal)
        self._renew_boot_id()

    def start(self) -> None:
        with self._starting:
            if self.kept_down.is_active or self.is_agent_running or not self.is_member:
                return
            if self.agent and not self.is_exit_expected:
                self.crashes.append(self.agent.returncode)
            self.is_exit_expected = False
            if not self._uses_rewind and not self.processes(POSTGRES) and (wal := self.read_wal()).is_crashed_primary:
                self.wal_at_crash = wal
            command = [self._provide_agent(), self.dir / 'patroni.yml']
            self.agent = self.spawn(self.log, command, self.environment, self._binds, self._unmounts)

    def _provide_agent(self) -> Path:
        """Under overload, the node runs an uncached copy from its own volume, so that the code counts against its limits."""
        shared, copy = self.sandbox.dir / 'programs' / self.program / 'patroni', self.disk.path / 'patroni'
        if not self._is_overloaded:
            return shared
        if not copy.exists():
            subprocess.check_call(['dd', f'if={shared}', f'of={copy}', 'bs=1M', 'oflag=direct', 'conv=fsync', 'status=none'])
            copy.chmod(0o755)
        return copy

    def read_wal(self) -> LocalWAL:
        return read_wal(self.bin_dir, self.data)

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
