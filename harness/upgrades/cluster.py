"""Members on separate simulated hosts, with one etcd. This requires root."""

from __future__ import annotations

import base64
import contextlib
import fcntl
import json
import os
import re
import shutil
import subprocess
import threading
import time
import urllib.request
import uuid
from collections.abc import Iterator
from http.client import HTTPException
from pathlib import Path
from typing import Any

from lab import ROOT, Failed
from lab.network import VirtualNetwork, call_libc
from lab.processes import Process
from lab.rest import http
from lab.sandbox import Sandbox
from lab.wait import poll
from soak.dcs import EtcdCluster
from soak.disk import Disk
from soak.host import Host
from soak.sql import PORT, Rows, Session

SCOPE, REST_PORT = 'shop', 8008
CLONE_NEWNS, CLONE_NEWIPC, FS_IOC_GETVERSION = 0x20000, 0x8000000, 0x80087601
STREAMING = "SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'"
Settings = dict[str, Any]


def postgres_directory(version: int) -> Path:
    """Return the directory with the binaries of a major version, and unpack them if they are not installed."""
    if (installed := Path(f'/usr/lib/postgresql/{version}/bin')).joinpath('postgres').exists():
        return installed
    folder = Path(os.environ.get('FOLDER', '/var/tmp/postgres-versions'), str(version))
    return Path(subprocess.check_output([ROOT / 'scripts/install-postgres', str(version), folder], text=True).strip())


def wrap_program(source: Path, target: Path, name: str, script: str) -> Path:
    """Link the programs of `source` into `target`, except that `name` runs `script`, with the original in `$real`."""
    target.mkdir()
    for path in source.iterdir():
        if path.name != name:
            (target / path.name).symlink_to(path)
    (target / name).write_text(f'#!/bin/sh\nreal={source / name}\n{script}\n')
    (target / name).chmod(0o755)
    return target


class Node(Host):
    """`cluster.shared` has the same path on every node, but is a separate mount of the node's own disk."""

    def __init__(self, number: int, cluster: Cluster) -> None:
        super().__init__(f'pg{number}', cluster.network.address(number), cluster.sandbox, cluster.network)
        self.cluster, self.dir = cluster, cluster.dir / self.name
        self.volume, self.log = self.dir / 'disk', self.dir / 'agent.log'
        self.data = self.volume / 'data'
        self.dir.mkdir()
        # An upgrade requires 1 GB of free space.
        self.disk = Disk(self.volume, cluster.dir / f'volatile/{self.name}', 2048) if cluster.can_lose_power else None
        (self.volume / 'shared/tablespace').mkdir(0o700, parents=True)
        self.log.touch()
        for path in (self.dir, self.log, self.volume, self.volume / 'shared', self.volume / 'shared/tablespace'):
            shutil.chown(path, 'postgres')
        self._renew_boot_id()
        self.agent: Process | None = None
        self._lifecycle = threading.RLock()

    def _renew_boot_id(self) -> None:
        (self.dir / 'boot_id').write_text(f'{uuid.uuid4()}\n')

    def configure(self, binaries: Path, bootstrap: Settings, tags: Settings, **postgresql: object) -> None:
        users = {'superuser': 'postgres', 'replication': 'replicator', 'rewind': 'rewinder'}
        settings = {
            'scope': SCOPE,
            'name': self.name,
            **self.cluster.etcd.section,
            # patronictl runs on a host that is not a member.
            'restapi': {
                **dict.fromkeys(('listen', 'connect_address'), f'{self.address}:{REST_PORT}'),
                'allowlist': ['10.77.0.0/24'],
            },
            'watchdog': {'mode': 'off'},
            'bootstrap': bootstrap,
            'tags': tags,
            'postgresql': {
                **dict.fromkeys(('listen', 'connect_address'), f'{self.address}:{PORT}'),
                'data_dir': str(self.data),
                'bin_dir': str(binaries),
                'pgpass': f'{self.dir}/pgpass',
                'pg_hba': ['local all all trust', *(f'host {name} all 10.77.0.0/24 md5' for name in ('all', 'replication'))],
                'authentication': {role: {'username': name, 'password': 'secret'} for role, name in users.items()},
                'parameters': {'unix_socket_directories': str(self.dir)},
                **postgresql,
            },
        }
        (self.dir / 'patroni.yml').write_text(json.dumps(settings, indent=2))

    def launch(self, log: Path, *command: object) -> Process:
        """Start a process that sees only this node's files. It would otherwise keep another node's disk in use."""
        others = [node for node in self.cluster.nodes if node is not self]
        binds = [
            (self.volume / 'shared', self.cluster.shared),
            (self.dir / 'boot_id', Path('/proc/sys/kernel/random/boot_id')),
            *((self.cluster.dir / 'empty', node.dir) for node in others),
        ]
        return self.spawn(log, command, self.sandbox.minimal_environment, binds, [node.volume for node in others])

    def run(self, *command: object) -> str:
        """Run a program that must succeed, and return its output."""
        output = self.dir / 'command.log'
        output.write_text('')
        if self.launch(output, *command).wait():
            raise Failed(f'{command[0]} failed on {self.name}: {output.read_text()[-1500:]}')
        return output.read_text()

    def start(self) -> None:
        with self._lifecycle:
            if not self.agent and not self.kept_down.is_active:
                self.agent = self.launch(self.log, self.cluster.programs / 'patroni', self.dir / 'patroni.yml')

    def check_agent(self) -> None:
        """Fail if the agent has exited by itself."""
        if (agent := self.agent) and agent.poll() is not None and agent is self.agent:
            raise Failed(f'the agent of {self.name} exited with status {agent.returncode}')

    def _release_agent(self) -> Process | None:
        self.check_agent()
        agent, self.agent = self.agent, None
        return agent

    def stop(self) -> None:
        """Shut down the agent and PostgreSQL cleanly."""
        with self._lifecycle:
            if agent := self._release_agent():
                agent.terminate()
                if not poll(lambda: agent.poll() is not None, 120, 0.02):
                    raise Failed(f'the agent of {self.name} did not exit within 120 s')

    def kill_agent(self) -> None:
        with self._lifecycle:
            if agent := self._release_agent():
                agent.kill()
                agent.wait()

    def lose_power(self, commits_journal: bool) -> None:
        """Kill all processes, discard the unsynced writes and change the boot ID."""
        assert self.disk
        with self._lifecycle:
            agent = self._release_agent()
            self.kill()
            # An agent that has just been launched might not be in the cgroup yet.
            if agent:
                agent.kill()
                agent.wait()
                self.kill()
            self.disk.cycle_power(commits_journal)
            self._renew_boot_id()

    def session(self, timeout: float = 60) -> Session:
        return Session(self.dir, timeout)

    def query(self, sql: str) -> Rows:
        """Return no rows after an error."""
        with contextlib.suppress(OSError), self.session(5) as session:
            return session.query(sql)
        return []

    def responds(self, path: str) -> bool:
        with self.network.inside(self.address):
            return http(f'http://{self.address}:{REST_PORT}/{path}')[0] == 200

    @property
    def data_version(self) -> int | None:
        with contextlib.suppress(OSError, ValueError):
            return int((self.data / 'PG_VERSION').read_text())
        return None

    def has_streamed(self, version: int) -> bool:
        """Return whether the server's log shows that this major version has ever received WAL."""
        _, *later = re.split(rf'LOG: +starting PostgreSQL {version}\.', self.log.read_text(errors='replace'), maxsplit=1)
        return any('started streaming WAL' in text for text in later)

    def table_file(self, table: str) -> Path:
        """Return the first file of a table in the default tablespace, without reading the table."""
        with self.session() as session:
            return self.data / session.query(f"SELECT pg_relation_filepath('{table}')")[0][0]

    def inode(self, table: str) -> tuple[int, bytes]:
        """Return the inode of a table's file with its generation, because a copy can reuse the number of a deleted file."""
        with self.table_file(table).open('rb') as file:
            return os.fstat(file.fileno()).st_ino, fcntl.ioctl(file, FS_IOC_GETVERSION, bytes(8))


class Cluster:
    """Moves the calling process into new namespaces, so create it before any thread, and only once per process.

    With `can_lose_power`, each node has a file system of its own in memory. `cleanup` ends all processes.
    """

    def __init__(self, name: str, size: int, programs: Path, cleanup: contextlib.ExitStack, can_lose_power: bool) -> None:
        self.sandbox = Sandbox(f'{name}.', password='secret')
        self.dir, self.programs, self.can_lose_power = self.sandbox.dir, programs, can_lose_power
        self.shared, self.keeps_logs, self._began = self.dir / 'shared', True, time.monotonic()
        cleanup.callback(self._clean)
        call_libc('unshare', CLONE_NEWNS | CLONE_NEWIPC)
        subprocess.check_call(['mount', '--make-rprivate', '/'])
        for path in (self.shared, self.dir / 'empty', self.dir / 'volatile'):
            path.mkdir()
        for path in (Path('/dev/shm'), self.dir / 'volatile'):
            subprocess.check_call(['mount', '-t', 'tmpfs', 'tmpfs', path])
        self.network = VirtualNetwork(size + 1, seed=1)
        cleanup.callback(self.network.close)
        self.etcd = EtcdCluster([self.network.address(size + 1)], self.sandbox, self.network)
        self.nodes = [Node(number, self) for number in range(1, size + 1)]
        for host in [*self.etcd.hosts, *self.nodes]:
            cleanup.callback(host.remove)
        self.etcd.start()

    def _clean(self) -> None:
        if not self.can_lose_power:
            for volume in self.dir.glob('*/disk'):
                shutil.rmtree(volume, ignore_errors=True)
        self.sandbox.clean(self.keeps_logs)

    def note(self, text: str) -> None:
        """Append a line to the timeline, with the clock time that the members' logs use."""
        now = time.time()
        clock = time.strftime('%H:%M:%S', time.localtime(now)) + f'{now % 1:.3f}'[1:]
        with (self.dir / 'timeline.log').open('a') as file:
            print(f'{clock} {time.monotonic() - self._began:6.1f} {text}', file=file)

    def read_key(self, name: str) -> Settings:
        return self.etcd.read(f'/service/{SCOPE}/{name}') or {}

    def watch_key(self, name: str) -> Iterator[Settings]:
        """Yield every value that a key has had, until etcd exits."""
        key = base64.b64encode(f'/service/{SCOPE}/{name}'.encode()).decode()
        body = json.dumps({'create_request': {'key': key, 'start_revision': 1}}).encode()
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with contextlib.suppress(OSError, HTTPException), opener.open(f'{self.etcd.hosts[0].server.url}/v3/watch', body) as lines:
            for line in lines:
                for event in json.loads(line).get('result', {}).get('events', []):
                    yield json.loads(base64.b64decode(event['kv'].get('value', '')) or '{}')

    def synchronous_standbys(self) -> list[Node]:
        names = (self.read_key('sync').get('sync_standby') or '').split(',')
        return [node for node in self.nodes if node.name in names]

    def control(self, *arguments: object) -> Process:
        """Start patronictl on a host that no fault affects."""
        command = [self.programs / 'patronictl', '-c', self.nodes[0].dir / 'patroni.yml', *arguments]
        self.note(' '.join(map(str, ['patronictl', *arguments])))
        return self.sandbox.spawn(self.dir / 'patronictl.log', *command, env=self.sandbox.minimal_environment)

    def control_output(self) -> str:
        return (self.dir / 'patronictl.log').read_text()[-1500:]

    def _health(self, version: int, is_synchronous: bool) -> Node | str:
        """Return the leader of a healthy cluster, or a description of the first problem."""
        name = self.etcd.read_text(f'/service/{SCOPE}/leader')
        if not (leader := next((node for node in self.nodes if node.name == name), None)):
            return 'the cluster has no leader'
        for node in self.nodes:
            role = 'primary' if node is leader else 'replica'
            if node.data_version != version or not node.responds(role):
                return f'{node.name} is not a running {role} of version {version}'
            sql = 'SELECT WHERE NOT pg_is_in_recovery()' if node is leader else STREAMING
            if not node.query(sql):
                return f'{node.name} is not ' + ('writable' if node is leader else 'streaming')
        return 'the cluster has no synchronous standby' if is_synchronous and not self.synchronous_standbys() else leader

    def wait_until_healthy(self, version: int, is_synchronous: bool, timeout: float) -> Node:
        """Return the leader as soon as all other members are streaming."""
        deadline = time.monotonic() + timeout
        while isinstance(result := self._health(version, is_synchronous), str):
            for node in self.nodes:
                node.check_agent()
            if time.monotonic() > deadline:
                raise Failed(f'after {timeout} s, {result}')
            time.sleep(0.25)
        return result
