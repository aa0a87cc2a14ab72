"""Two members with backups, on the PostgreSQL in PG_BINDIR and the first pgBackRest in PATH."""

from __future__ import annotations

import argparse
import json
import os
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager

from lab import Failed
from lab.cluster import Cluster
from lab.member import Member

from .model import Contents

BOOTSTRAP = """\
  dcs: {ttl: 60, loop_wait: 2, retry_timeout: 20, maximum_lag_on_failover: 1000000000,
    postgresql: {use_pg_rewind: true, parameters: {archive_mode: 'on'}}}
  initdb: [{encoding: UTF8}, {locale: C.UTF-8}, data-checksums, no-sync, {wal-segsize: '1'}]
  pg_hba: ['local all all trust', 'host all all 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust']"""


class RestorableCluster(Cluster):
    size, poll_interval = 2, 0.3

    def __init__(self, seed: int) -> None:
        super().__init__(argparse.Namespace(dcs='embedded', seed=seed))
        self.minimal_environment['PATH'] = os.environ['PATH']

    def start(self) -> None:
        self.stage_binaries()
        dcs = self.start_dcs()
        for member in self.members.values():
            member.install(member.configuration('shop', dcs, BOOTSTRAP, "fsync: 'off'"))
            member.start()
        self.wait_until_healthy()
        self.control('backup', 'setup', '--repo', str(self.dir / 'repository'), '--force')

    def wait_until_healthy(self) -> Member:
        def leader() -> Member | None:
            primary = self.primary()
            streams = primary and primary.query("SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'", 10)
            return primary if streams and self.replicas()[0].request('replica')[0] == 200 else None

        return self.until('a replica streams from the primary', leader, 240)

    def fail_over_losing(self, statement: str) -> None:
        """Commit `statement` on the primary only. Its WAL reaches the archive after the replica's promotion."""
        primary, (replica,) = self.wait_until_healthy(), self.replicas()
        (end,) = primary.sql('SELECT pg_current_wal_flush_lsn()')
        self.until('the replica has caught up', lambda: replica.sql(f"SELECT 1 WHERE pg_last_wal_replay_lsn() >= '{end}'"))
        replica.stop(240)
        (first,) = primary.sql('SELECT pg_walfile_name(pg_current_wal_insert_lsn())')
        primary.sql(statement)
        primary.stop(240)
        delayed = [path for path in self.dir.glob(f'repository/archive/*/*/{first[:8]}*/*-*') if path.name >= first]
        if not delayed:
            raise Failed(f'{primary.name} did not archive {first} during its shutdown')
        for path in delayed:
            path.rename(self.dir / path.name)
        # A leader that stops without a running replica keeps its lock until the TTL expires.
        with self._changing_dcs() as store:
            store.execute("DELETE FROM keys WHERE path LIKE '%/leader'")
        replica.start()
        self.until('the replica is promoted', lambda: replica.query('SELECT 1 WHERE NOT pg_is_in_recovery()', 10), 240)
        for path in delayed:
            (self.dir / path.name).rename(path)
        primary.start()

    @contextmanager
    def _changing_dcs(self) -> Iterator[sqlite3.Connection]:
        with closing(sqlite3.connect(self.dir / 'store.db', timeout=60)) as store, store:
            store.execute('UPDATE revision SET number = number + 1')
            yield store

    def drop_recorded_switch(self) -> None:
        """Leave a gap in the DCS's record of restores and undos, as a DCS that was restored from a snapshot can have."""
        with self._changing_dcs() as store:
            for path, value in store.execute("SELECT path, value FROM keys WHERE path LIKE '%/restore'").fetchall():
                plan = json.loads(value)
                if len(plan['switches']) > 1:
                    dropped = plan['switches'].pop(self.random.randrange(1, len(plan['switches'])))
                    self.report(f'dropping the switch to timeline {dropped["timeline"]["rawValue"]} from the DCS')
                    store.execute(
                        'UPDATE keys SET value = ?, version = (SELECT number FROM revision) WHERE path = ?', (json.dumps(plan), path)
                    )

    def recreate_dcs(self) -> None:
        """Stop the agents, delete the DCS, and start the agents in random order."""
        primary, (replica,) = self.wait_until_healthy(), self.replicas()
        replica.stop(240)
        primary.stop(240)
        for path in self.dir.glob('store.db*'):
            path.unlink()
        for member in self.random.sample([primary, replica], 2):
            member.start()

    def run(self, *command: str) -> str:
        """Run a command that must succeed, as the agents' user."""
        result = subprocess.run(
            [*self.as_user, *command],
            cwd=self.dir,
            env=self.minimal_environment,
            capture_output=True,
            text=True,
            timeout=900,
            check=False,
        )
        if result.returncode:
            raise Failed(f'{" ".join(command)}: {result.stdout}{result.stderr}')
        return result.stdout

    def control(self, *arguments: str) -> str:
        return self.run(str(self.dir / 'bin/patronictl'), '-c', str(self.dir / self.names[0] / 'patroni.yml'), *arguments)

    def sql(self, server: list[str], statement: str, database: str = 'postgres') -> list[str]:
        """`server` has the connection options of psql."""
        return self.run(f'{self.bindir}/psql', '-XAtq', *server, '-d', database, '-c', statement).splitlines()

    def read_contents(self, server: list[str]) -> Contents:
        return {
            database: {
                table: frozenset(map(int, self.sql(server, f'TABLE {table}', database)))
                for table in self.sql(server, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'", database)
            }
            for database in self.sql(server, 'SELECT datname FROM pg_database WHERE NOT datistemplate')
        }
