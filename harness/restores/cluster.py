"""Two members with backups, on the PostgreSQL in PG_BINDIR and the first pgBackRest in PATH."""

from __future__ import annotations

import argparse
import os
import subprocess

from lab import Failed
from lab.cluster import Cluster
from lab.member import Member

from .model import Contents

BOOTSTRAP = """\
  dcs: {ttl: 60, loop_wait: 2, retry_timeout: 20, postgresql: {use_pg_rewind: true, parameters: {archive_mode: 'on'}}}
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
