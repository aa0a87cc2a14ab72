"""The etcd cluster of a run."""

from __future__ import annotations

import base64
import contextlib
import json
import shutil
import subprocess
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lab import Failed
from lab.etcd import Etcd
from lab.network import VirtualNetwork
from lab.rest import http
from lab.sandbox import Sandbox
from lab.wait import poll, wait_until

from .host import Host

# The default election timeout of one second is too short for a machine that runs several clusters.
OPTIONS = ('--heartbeat-interval=250', '--election-timeout=2500')


class EtcdHost(Host):
    def __init__(self, name: str, address: str, sandbox: Sandbox, network: VirtualNetwork) -> None:
        super().__init__(name, address, sandbox, network)
        self.server = Etcd(name, sandbox.dir / 'volatile' / name, 2379, 2380, address, address, options=OPTIONS)
        self._starting = threading.Lock()

    def start(self) -> None:
        with self._starting:
            if not self.kept_down.is_active and (not self.server.process or self.server.process.poll() is not None):
                self.server.process = self.spawn(
                    self.sandbox.dir / f'{self.name}.log', self.server.command, self.sandbox.minimal_environment
                )

    def kill(self) -> None:
        with self._starting:
            if self.server.process:
                self.server.process.kill()
                self.server.process.wait()


class EtcdCluster:
    """One etcd member per host. The harness reads keys directly, without the product."""

    def __init__(self, addresses: Sequence[str], sandbox: Sandbox, network: VirtualNetwork, name: str = 'etcd') -> None:
        self.hosts = [EtcdHost(f'{name}{number}', address, sandbox, network) for number, address in enumerate(addresses, 1)]
        self._sandbox, self._restores, self._lock = sandbox, 0, threading.Lock()
        self._backup = sandbox.dir / f'volatile/{name}.db'
        self._baseline: Path | None = None
        for host in self.hosts:
            host.server.initial_cluster = ','.join(f'{other.name}={other.server.peer_url}' for other in self.hosts)

    @property
    def section(self) -> dict[str, Any]:
        return {'etcd3': {'hosts': [f'{host.address}:{host.server.port}' for host in self.hosts]}}

    def start(self) -> None:
        for host in self.hosts:
            host.start()
        if not poll(lambda: all(http(f'{host.server.url}/health')[0] == 200 for host in self.hosts), 120, 0.3):
            raise Failed('etcd is not healthy')

    def read(self, key: str) -> dict[str, Any] | None:
        """Like `read_text`, for a JSON object."""
        text = self.read_text(key)
        return None if text is None else json.loads(text or '{}')

    def read_text(self, key: str) -> str | None:
        """Return the value of a key, which is empty if the key is missing, or None if etcd does not respond."""
        for host in self.hosts:
            status, body = http(f'{host.server.url}/v3/kv/range', 'POST', {'key': base64.b64encode(key.encode()).decode()})
            if status == 200:
                pairs = json.loads(body).get('kvs')
                return base64.b64decode(pairs[0].get('value', '')).decode() if pairs else ''
        return None

    def _etcdctl(self, *arguments: object) -> bool:
        with contextlib.suppress(subprocess.TimeoutExpired):
            return not subprocess.run(
                [*self._sandbox.as_user, 'etcdctl', *map(str, arguments)],
                cwd=self._sandbox.dir,
                env=self._sandbox.minimal_environment,
                capture_output=True,
                timeout=60,
                check=False,
            ).returncode
        return False

    def back_up(self) -> bool:
        with self._lock:
            return self._etcdctl('--endpoints', self.hosts[0].server.url, 'snapshot', 'save', self._backup)

    def save_baseline(self) -> None:
        """Keep the current data in every restore that is otherwise empty."""
        wait_until('etcd has a backup', self.back_up, 120)
        self._baseline = self._backup.rename(self._backup.with_name('baseline.db'))

    def restore(self, is_empty: bool) -> None:
        """Replace all members with new ones that have the data of the last backup, or no data."""
        snapshot = self._baseline if is_empty else self._backup
        with self._lock, contextlib.ExitStack() as stack:
            self._restores += 1
            token = f'--initial-cluster-token=restore{self._restores}'
            for host in self.hosts:
                stack.enter_context(host.kept_down)
                host.kill()
            for host in self.hosts:
                server = host.server
                server.options = (*OPTIONS, token)
                shutil.rmtree(server.data_dir, ignore_errors=True)
                if snapshot and not self._etcdctl(
                    'snapshot',
                    'restore',
                    snapshot,
                    token,
                    f'--name={server.name}',
                    f'--data-dir={server.data_dir}',
                    f'--initial-cluster={server.initial_cluster}',
                    f'--initial-advertise-peer-urls={server.peer_url}',
                ):
                    raise Failed('could not restore etcd')
