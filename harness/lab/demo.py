"""A cluster with password authentication and progress output for a person. Its members are addressed by name."""
from __future__ import annotations

import functools
import json
import secrets
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any

from . import Failed
from .cluster import NAMES
from .member import Member
from .sandbox import Sandbox
from .wait import T, wait_until
from .writer import Writer

report = functools.partial(print, flush=True)


def wait_for(what: str, timeout: float, condition: Callable[[], T | None], interval: float = 0.1) -> T:
    """Like `wait_until`, but print `what` every five seconds."""
    start, next_report = time.monotonic(), 5

    def check() -> T | None:
        nonlocal next_report
        if not (value := condition()) and (elapsed := time.monotonic() - start) > next_report:
            report(f'    … {what} ({elapsed:.0f} s)')
            next_report += 5
        return value
    return wait_until(what, check, timeout, interval)


def step(text: str) -> None:
    report(f'\n\033[1m==> {text}\033[0m' if sys.stdout.isatty() else f'\n==> {text}')


class DemoCluster(Sandbox):
    """Subclasses configure the cluster through the class attributes."""
    names: Sequence[str] = NAMES
    ttl, loop_wait, retry_timeout = 20, 2, 3

    def __init__(self, dcs: str, mode: str) -> None:
        """`dcs` is embedded or etcd3, and `mode` is the value of synchronous_mode."""
        super().__init__('patroni-demo.', password=secrets.token_hex(6))
        self.dcs, self.mode = dcs, mode
        self.members = {name: Member(self, name) for name in self.names}

    def prepare(self) -> None:
        """Start the DCS, and write the configuration files and a `patronictl` wrapper."""
        self.stage_binaries()
        dcs = f'embedded: {{path: {self.dir}/store.db}}'
        if self.dcs == 'etcd3':
            address = f'127.0.0.1:{self.start_etcd()}'
            report(f'    etcd listens on {address}')
            dcs = f"etcd3: {{hosts: ['{address}']}}"
        for member in self.members.values():
            member.install(self.configuration(member, dcs))
        wrapper = self.dir / 'patronictl'
        wrapper.write_text(f'#!/bin/sh\nexec {" ".join(self.as_user)} {self.dir}/bin/patronictl '
                           f'-c {self.dir}/{self.names[0]}/patroni.yml "$@"\n')
        wrapper.chmod(0o755)

    def configuration(self, member: Member, dcs: str) -> str:
        return member.configuration('demo', dcs, f'''\
  dcs:
    ttl: {self.ttl}
    loop_wait: {self.loop_wait}
    retry_timeout: {self.retry_timeout}
    maximum_lag_on_failover: 1048576
    synchronous_mode: {self.mode}
    postgresql:
      use_pg_rewind: true
  initdb: [{{encoding: UTF8}}, {{locale: C.UTF-8}}, data-checksums]
  pg_hba:
  - local all all trust
  - host replication replicator 127.0.0.1/32 scram-sha-256
  - host all all 127.0.0.1/32 scram-sha-256''', parameters='password_encryption: scram-sha-256')

    def start(self, name: str) -> None:
        self.members[name].start()

    def _status(self) -> dict[str, dict[str, Any]]:
        for name, member in self.members.items():
            if member.agent and member.agent.poll() not in (None, -signal.SIGKILL):
                raise Failed(f'the agent of {name} has ended with status {member.agent.returncode}')
            status, body = member.request('cluster', timeout=2)
            if status == 200:
                return {entry['name']: entry for entry in json.loads(body).get('members', [])}
        return {}

    def primary(self, other_than: str | None = None) -> str | None:
        return next((name for name, member in self.members.items() if name != other_than and member.is_primary()), None)

    def is_streaming(self, name: str) -> bool:
        """Return whether the member is streaming on the leader's timeline, in the role that `mode` requires."""
        members = self._status()
        member, leaders = members.get(name, {}), [entry for entry in members.values() if entry.get('role') == 'leader']
        roles = {'off': ['replica'], 'on': ['replica', 'sync_standby'], 'quorum': ['quorum_standby']}[self.mode]
        return (member.get('role') in roles and member.get('state') == 'streaming' and bool(leaders)
                and member.get('timeline') == leaders[0].get('timeline'))

    def conninfo(self, names: Sequence[str] = (), extra: str = '') -> str:
        """Return a connection string for the named members, by default all."""
        ports = [str(self.members[name].port) for name in names or self.names]
        return (f'host={",".join(["127.0.0.1"] * len(ports))} port={",".join(ports)} user=postgres password={self.password} '
                f'dbname=postgres connect_timeout=2 {extra}').strip()

    def sql(self, sql: str, conninfo: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([f'{self.bindir}/psql', '-XAtqw', '-v', 'ON_ERROR_STOP=1', '-d', conninfo, '-c', sql],
                              text=True, capture_output=True, timeout=10, stdin=subprocess.DEVNULL, check=False)

    def rows(self, name: str) -> set[int]:
        result = self.sql('SELECT id FROM rows', self.conninfo([name]))
        if result.returncode != 0:
            raise Failed(f'cannot read from {name}: {result.stderr.strip()}')
        return {int(line) for line in result.stdout.split()}

    def make_writer(self) -> Writer:
        """Return a writer that opens a new connection for each row."""
        def execute(sql: str) -> bool:
            try:
                return self.sql(sql, self.conninfo(extra='target_session_attrs=read-write')).returncode == 0
            except subprocess.TimeoutExpired:
                return False
        return Writer(execute, interval=0, retry_interval=0.02)

    def print_logs(self) -> None:
        for log in sorted(self.dir.glob('*/agent.log')):
            report(f'---- the end of {log}')
            report('\n'.join(log.read_text(errors='replace').splitlines()[-25:]))
