"""The Kubernetes API server of a run."""

from __future__ import annotations

import json
import threading

from lab import kubernetes
from lab.network import VirtualNetwork
from lab.sandbox import Sandbox
from lab.wait import wait_until

from .cluster_setup import CONFIGMAPS, ENDPOINTS, LEASE
from .dcs import EtcdCluster
from .host import Host


class APIServerHost(Host):
    """A kube-apiserver that stores its objects in `etcd`. It runs as root, as harness/kubernetes/lab.py requires."""

    def __init__(self, address: str, sandbox: Sandbox, network: VirtualNetwork, etcd: EtcdCluster, objects: str) -> None:
        super().__init__('apiserver', address, sandbox, network)
        self._etcd, self._objects, self._starting = etcd, objects, threading.Lock()
        self._log = sandbox.dir / 'apiserver.log'
        lock = {'leader_object': 'lease'} if objects == LEASE else {}
        self.section = {'kubernetes': {**kubernetes.SETTINGS, 'use_endpoints': objects != CONFIGMAPS, **lock}}

    def install(self, pods: int) -> None:
        """Start the server for the first time, and create the pods and their service account."""
        with self.network.inside(self.address):
            self.server = kubernetes.APIServer(
                self.sandbox.dir,
                '--leases',
                f'--address={self.address}',
                f'--members={pods}',
                f'--etcd-servers={",".join(host.server.url for host in self._etcd.hosts)}',
                '--apiserver-arg=--storage-media-type=application/json',
                prefix=self._enter,
            )
        self._log.symlink_to(self.server.server_log)
        self._etcd.save_baseline()

    def start(self) -> None:
        # kube-apiserver exits if etcd is unreachable at startup. The loop restarts it, as a kubelet would.
        command = [*self._enter, 'sh', '-c', 'while :; do "$@"; sleep 1; done', 'sh', *self.server.command]
        with self._starting, self.network.inside(self.address):
            if not self.kept_down.is_active and not self.processes():
                self.sandbox.spawn(self._log, *command, env=self.sandbox.minimal_environment, switch_user=False)
                wait_until('the API server has a process', self.processes, 60, 0.02)

    def kill(self) -> None:
        with self._starting:
            super().kill()

    def wait_until_ready(self) -> None:
        """Wait for longer than the other faults of an episode can last."""
        wait_until('the API server is ready', self.server.is_ready, 330, 0.5)

    def read_text(self, scope: str, key: str) -> str | None:
        """Return the value that a key would have on etcd. It is read from etcd, so the API server can be down."""
        is_lease = key == 'leader' and self._objects == LEASE
        resource = 'leases' if is_lease else 'configmaps' if self._objects == CONFIGMAPS else 'services/endpoints'
        suffix = {'leader': '' if self._objects == ENDPOINTS else '-leader', 'sync': '-sync'}.get(key, '-config')
        if (stored := self._etcd.read(f'/registry/{resource}/{kubernetes.SETTINGS["namespace"]}/{scope}{suffix}')) is None:
            return None
        if is_lease:
            return str(stored.get('spec', {}).get('holderIdentity', ''))
        annotations: dict[str, str] = stored.get('metadata', {}).get('annotations', {})
        return json.dumps(annotations) if key == 'sync' else annotations.get(key, '')
