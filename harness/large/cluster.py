"""Three members with a large database, which either product can manage."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import threading
from pathlib import Path
from typing import Any

from lab import ROOT, Failed
from lab.network import VirtualNetwork
from lab.processes import Process
from lab.rest import http
from lab.sandbox import Sandbox
from lab.wait import wait_until
from soak.dcs import EtcdCluster
from soak.host import Host
from soak.sql import PORT, Rows, Session

SCOPE, REST_PORT = 'large', 8008
# The load changes HOT_TABLES of the TABLES equal tables, which is 5% of the data.
TABLES, HOT_TABLES = 40, 2
# A row has about 1 kB of hexadecimal digits, which compress to half their size.
ROWS_PER_GIGABYTE = (1 << 30) // 8192 * 7
TIMEOUT = 1800
PARAMETERS = {'wal_keep_size': '256MB', 'max_wal_size': '1GB', 'shared_buffers': '1GB', 'archive_mode': 'on'}


class Server(Host):
    def __init__(self, number: int, sandbox: Sandbox, network: VirtualNetwork) -> None:
        super().__init__(f'pg{number}', network.address(number), sandbox, network)
        self.dir = sandbox.dir / self.name
        self.data, self.log = self.dir / 'data', self.dir / 'agent.log'
        self.dir.mkdir()
        shutil.chown(self.dir, 'postgres')
        self.programs = Path()
        self.agent: Process | None = None

    def start(self) -> None:
        self.agent = self.spawn(self.log, [self.programs / 'patroni', self.dir / 'patroni.yml'], self.sandbox.minimal_environment)

    def stop(self) -> None:
        if self.agent:
            self.agent.send_signal(signal.SIGTERM)
            self.agent.wait(TIMEOUT)

    def run(self, program: str, *arguments: object) -> None:
        """Run a PostgreSQL program or another tool on this host."""
        path = Path(self.sandbox.bindir, program)
        if self.spawn(self.log, [path if path.exists() else program, *arguments], self.sandbox.minimal_environment).wait():
            raise Failed(f'{program} failed on {self.name}: {self.log.read_text()[-1000:]}')

    def session(self) -> Session:
        return Session(self.dir, TIMEOUT)

    def query(self, sql: str) -> Rows:
        """Return no rows after an error."""
        with contextlib.suppress(OSError), self.session() as session:
            return session.query(sql)
        return []

    def request(self, path: str, method: str = 'GET', body: object = None) -> int:
        with self.network.inside(self.address):
            return http(f'http://{self.address}:{REST_PORT}/{path}', method, body, TIMEOUT if body else 3)[0]

    def request_in_background(self, path: str, body: object) -> None:
        threading.Thread(target=self.request, args=(path, 'POST', body), daemon=True).start()

    @property
    def received_bytes(self) -> int:
        with self.network.inside(self.address):
            lines = Path('/proc/thread-self/net/dev').read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if 'wire:' in line)

    def drop_cache(self) -> None:
        """Remove this server's table files from the page cache."""
        os.sync()
        for path in self.data.glob('base/*/*'):
            with contextlib.suppress(OSError), path.open('rb') as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Cluster:
    """Moves the calling process into a new network namespace, so create it before any thread."""

    def __init__(self, build: Path, cleanup: contextlib.ExitStack) -> None:
        self.sandbox = Sandbox('bench-large.', password='secret')
        cleanup.callback(self.sandbox.clean)
        self.programs, self.repository = self.sandbox.dir / 'bin', self.sandbox.dir / 'repository'
        subprocess.check_call([ROOT / 'scripts/stage-binaries', self.programs, 'postgres'], env=os.environ | {'BUILD': str(build)})
        for path in (self.repository, self.sandbox.dir / 'volatile'):
            path.mkdir()
            shutil.chown(path, 'postgres')
        network = VirtualNetwork(4, seed=1)
        cleanup.callback(network.close)
        self.etcd = EtcdCluster([network.address(4)], self.sandbox, network)
        self.servers = [Server(number, self.sandbox, network) for number in (1, 2, 3)]
        for host in [*self.etcd.hosts, *self.servers]:
            cleanup.callback(host.remove)
        self.etcd.start()
        for server in self.servers:
            self.configure(server)

    def configure(self, server: Server, **postgresql: object) -> None:
        users = {'superuser': 'postgres', 'replication': 'replicator'}
        settings: dict[str, Any] = {
            'scope': SCOPE,
            'name': server.name,
            **self.etcd.section,
            'restapi': dict.fromkeys(('listen', 'connect_address'), f'{server.address}:{REST_PORT}'),
            'watchdog': {'mode': 'off'},
            'bootstrap': {'dcs': {'synchronous_mode': 'quorum', 'postgresql': {'use_pg_rewind': True, 'parameters': PARAMETERS}}},
            'postgresql': {
                **dict.fromkeys(('listen', 'connect_address'), f'{server.address}:{PORT}'),
                'data_dir': str(server.data),
                'bin_dir': self.sandbox.bindir,
                'pgpass': f'{server.dir}/pgpass',
                'basebackup': [{'checkpoint': 'fast'}],
                'pg_hba': [f'{kind} trust' for name in ('all', 'replication') for kind in (f'local {name} all', f'host {name} all all')],
                'authentication': {role: {'username': name, 'password': 'secret'} for role, name in users.items()},
                'parameters': {'unix_socket_directories': str(server.dir), 'archive_command': 'true'},
                **postgresql,
            },
        }
        (server.dir / 'patroni.yml').write_text(json.dumps(settings))

    def create_database(self, gigabytes: float) -> int:
        """Fill the first server's data directory, and return the number of rows per table."""
        server, rows = self.servers[0], int(gigabytes * ROWS_PER_GIGABYTE / TABLES)
        server.run('initdb', '-D', server.data, '--data-checksums', '--no-sync')
        options = f'-k {server.dir} -c listen_addresses='
        server.run('pg_ctl', '-D', server.data, '-o', f'{options} -c wal_level=minimal -c max_wal_senders=0', 'start')
        with server.session() as session:
            session.query('CREATE ROLE replicator LOGIN REPLICATION; CREATE EXTENSION pg_prewarm; CREATE TABLE rows (id int)')
            value = "(SELECT string_agg(md5(id || '.' || part), '') FROM generate_series(1, 32) part)"
            for number in range(TABLES):
                source = 'TABLE t0' if number else f'SELECT id, 0 AS n, {value} AS value FROM generate_series(1, {rows}) id'
                session.query(f'CREATE TABLE t{number} WITH (autovacuum_enabled = {number < HOT_TABLES}) AS {source}')
            for number in range(HOT_TABLES):
                session.query(f'ALTER TABLE t{number} ADD PRIMARY KEY (id)')
                session.query(f'VACUUM (FREEZE, ANALYZE) t{number}')
        # An agent starts the server as a replica, which requires a checkpoint with the default wal_level.
        server.run('pg_ctl', '-D', server.data, '-t', TIMEOUT, '-o', options, 'restart')
        server.run('pg_ctl', '-D', server.data, '-t', TIMEOUT, 'stop')
        return rows

    def start(self, programs: Path, primary: Server) -> None:
        """Start the agents one by one, so that only one base backup runs at a time."""
        for server in sorted(self.servers, key=lambda server: server is not primary):
            server.programs = programs
            server.start()
            if server is primary:
                wait_until('the leader is running', lambda: primary.request('primary') == 200, TIMEOUT)
            else:
                self.wait_until_streaming(server, primary)

    def stop(self) -> Server:
        """Stop the agents, and return the former primary."""
        primary = self.wait_until_settled()
        for server in [*self.replicas(primary), primary]:
            server.stop()
        return primary

    def replicas(self, primary: Server) -> list[Server]:
        return [server for server in self.servers if server is not primary]

    def wait_until_streaming(self, replica: Server, primary: Server) -> None:
        sql = f"SELECT FROM pg_stat_replication WHERE application_name = '{replica.name}' AND state = 'streaming'"
        # The WAL sender of a killed replica can outlive it.
        receiver = "SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'"
        wait_until(f'{replica.name} is streaming', lambda: replica.query(receiver) and primary.query(sql), TIMEOUT, 0.05)

    def wait_until_settled(self) -> Server:
        """Return the primary as soon as both replicas are in the quorum."""

        def primary() -> Server | None:
            sync = self.etcd.read(f'/service/{SCOPE}/sync') or {}
            leader = next((server for server in self.servers if server.name == sync.get('leader')), None)
            if not leader or sync.get('quorum') != 1 or leader.request('primary') != 200:
                return None
            sql = "SELECT FROM pg_stat_replication WHERE sync_state = 'quorum' AND replay_lsn + 1e6 > pg_current_wal_lsn()"
            return leader if len(leader.query(sql)) == 2 else None

        return wait_until('both replicas are in the quorum', primary, TIMEOUT, 0.3)

    def control(self, *arguments: object) -> None:
        server = self.servers[0]
        server.run(str(server.programs / 'patronictl'), '-c', server.dir / 'patroni.yml', *arguments)
