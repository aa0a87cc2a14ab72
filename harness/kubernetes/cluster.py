"""A Kubernetes cluster with one or more nodes on this machine. It changes none of the machine's kernel settings or firewall rules."""

import contextlib
import json
import os
import runpy
import shutil
import signal
import socket
import subprocess
import tempfile
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Self

from lab import ROOT, Failed
from lab.network import CLONE_NEWNET, call_libc
from lab.ports import free_port
from lab.wait import poll

from . import cgroups, credentials, network
from .host import Host, run

HERE = Path(__file__).resolve().parent
PROGRAMS = ('conntrack', 'containerd', 'ctr', 'dnsmasq', 'etcd', 'ip', 'iptables', 'kubectl', 'nft', 'openssl', 'runc')
VOLUMES_PER_NODE = 12


class Cluster:
    """Each node has its own kubelet, containerd and kube-proxy. All state is in `directory`, so any process can take over."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory.resolve()
        if not (file := self.directory / 'cluster.json').exists():
            raise Failed(f'"{directory}" is not the directory of a test cluster')
        state = json.loads(file.read_text())
        self.port: int = state['port']
        self.nodes: dict[str, Host] = {name: Host(self.directory, name) for name in state['nodes']}
        self.hub, self.kubeconfig = Host(self.directory, 'hub'), self.directory / 'admin.conf'
        self.network = network.Network(self.hub, list(self.nodes))
        self._cgroups = {node: [Path(f'{prefix}-{node}') for prefix in state['cgroups']] for node in self.nodes}
        self._environment = os.environ | {
            'PATH': state['path'], 'KUBECONFIG': str(self.kubeconfig), 'PORT': str(self.port), 'API': network.API,
            'CLIENT': network.CLIENT, 'PODS': network.PODS, 'SERVICES': network.SERVICES}

    @classmethod
    def up(cls, directory: Path, count: int = 1, separate_api: bool = False) -> Self:
        """Start the nodes n1 to nCOUNT. With `separate_api`, pods use the API server on the host api1, which can be replaced."""
        if os.geteuid() != 0:
            raise Failed('a test cluster requires root')
        if missing := [program for program in PROGRAMS if not shutil.which(program)]:
            raise Failed(f'these programs are not in PATH: {", ".join(missing)}')
        if not 1 <= count <= network.MAXIMUM_NODES:
            raise Failed(f'the number of nodes must be between 1 and {network.MAXIMUM_NODES}')
        if directory.exists() and (not directory.is_dir() or any(directory.iterdir())):
            raise Failed(f'"{directory}" is not an empty directory')
        servers = Path(runpy.run_path(str(HERE / 'lab.py'))['api_server']()).parent
        for name in ('pids', 'logs'):
            (directory / name).mkdir(parents=True)
        with socket.create_server(('127.0.0.1', port := free_port())) as listener:
            name = f'kubernetes-{uuid.uuid4().hex[:8]}'
            (directory / 'cluster.json').write_text(json.dumps({
                'port': port, 'nodes': [f'n{number + 1}' for number in range(count)], 'path': f'{servers}:{os.environ["PATH"]}',
                'cgroups': [str(parent / name) for parent in cgroups.parents()]}))
            cluster = cls(directory)
            try:
                cluster._start(listener, separate_api)
            except BaseException:
                cluster.down()
                raise
        return cluster

    @classmethod
    @contextlib.contextmanager
    def temporary(cls, count: int = 1, separate_api: bool = False) -> Iterator[Self]:
        """Run the block as a client of a new cluster. The cluster is removed even if this process is killed."""
        directory = Path(tempfile.mkdtemp(prefix='kubernetes-'))
        janitor = ['sh', '-c', 'read -r _; exec "$0" down "$1"', str(ROOT / 'scripts/kubernetes-node'), str(directory)]
        with subprocess.Popen(janitor, stdin=subprocess.PIPE, start_new_session=True) as process:
            cluster = cls.up(directory, count, separate_api)
            with cluster.as_client():
                yield cluster
        if process.returncode:
            raise Failed(f'could not remove the test cluster in "{directory}"')

    @contextlib.contextmanager
    def as_client(self) -> Iterator[None]:
        """Set KUBECONFIG, and let the calling thread, with its new threads and processes, reach pods and Services."""
        os.environ['KUBECONFIG'] = str(self.kubeconfig)
        with open('/proc/thread-self/ns/net') as outside, open(f'/proc/{self.hub.pid}/ns/net') as hub:
            call_libc('setns', hub.fileno(), CLONE_NEWNET)
            try:
                yield
            finally:
                call_libc('setns', outside.fileno(), CLONE_NEWNET)

    def _start(self, listener: socket.socket, separate_api: bool) -> None:
        credentials.create(self.directory, self.port, list(self.nodes))
        command = [HERE / 'init/hub', listener.fileno(), 'none' if separate_api else 'lease']
        self.hub.start(command, self._environment, self.network.create, [listener.fileno()])
        run(HERE / 'pause-image', self.directory)
        self._wait(lambda: self.kubectl('get', '--raw', '/readyz'))
        if separate_api:
            self.start_api_server('api1')
        for node in self.nodes:
            self.boot(node)
        self.kubectl('create', '-f', '-', text=json.dumps({
            'apiVersion': 'storage.k8s.io/v1', 'kind': 'StorageClass', 'provisioner': 'kubernetes.io/no-provisioner',
            'metadata': {'name': 'local', 'annotations': {'storageclass.kubernetes.io/is-default-class': 'true'}},
            'volumeBindingMode': 'WaitForFirstConsumer'}))
        self.add_volumes()
        self._wait(lambda: self.load(self.directory / 'pause.tar'))
        self._wait(lambda: self.kubectl('wait', '--for=condition=Ready', '--timeout=5s', 'nodes', *self.nodes))
        self._wait(lambda: self.kubectl('get', 'serviceaccount', 'default'))

    def _wait(self, action: Callable[[], object]) -> None:
        """Repeat `action` until it succeeds."""
        errors = []

        def attempt() -> bool:
            try:
                action()
            except Failed as error:
                errors.append(error)
                return False
            return True

        if not poll(attempt, 300, 1):
            raise Failed(f'{errors[-1]}\n{run("tail", "-n", 5, *sorted((self.directory / "logs").iterdir()))}')

    def down(self) -> None:
        for name in (*self.nodes, *network.API_HOSTS, self.hub.name):
            Host(self.directory, name).kill()
        for node in self.nodes:
            self._remove_cgroups(node)
        shutil.rmtree(self.directory)

    def _remove_cgroups(self, node: str) -> None:
        for group in self._cgroups[node]:
            cgroups.remove(group)

    def kubectl(self, *arguments: str, text: str | None = None) -> str:
        return run('kubectl', '--kubeconfig', self.kubeconfig, '--cache-dir', self.directory / 'cache', *arguments, text=text)

    def load(self, archive: Path) -> None:
        """Import an image archive on every running node."""
        def load_on(node: Host) -> None:
            with archive.open('rb') as file:
                node.run('ctr', '--namespace', 'k8s.io', 'images', 'import', '-', stdin=file)

        with ThreadPoolExecutor() as pool:
            list(pool.map(load_on, [node for node in self.nodes.values() if node.is_running]))

    def add_volumes(self) -> None:
        """Add empty volumes to the default StorageClass. Each is tied to one node, and is not reused after its claim is deleted."""
        volumes = []
        for node in [*self.nodes] * VOLUMES_PER_NODE:
            (path := self.directory / 'volumes' / f'{node}-{uuid.uuid4().hex[:8]}').mkdir(parents=True)
            term = {'matchExpressions': [{'key': 'kubernetes.io/hostname', 'operator': 'In', 'values': [node]}]}
            volumes.append({'apiVersion': 'v1', 'kind': 'PersistentVolume', 'metadata': {'name': path.name}, 'spec': {
                'storageClassName': 'local', 'capacity': {'storage': '10Gi'}, 'accessModes': ['ReadWriteOnce', 'ReadWriteMany'],
                'local': {'path': str(path)}, 'nodeAffinity': {'required': {'nodeSelectorTerms': [term]}}}})
        self.kubectl('create', '-f', '-', text=json.dumps({'apiVersion': 'v1', 'kind': 'List', 'items': volumes}))

    def boot(self, node: str) -> None:
        host = self.nodes[node]

        def prepare() -> None:
            self.network.plug(host)
            self._remove_cgroups(node)
            for group in self._cgroups[node]:
                cgroups.join(group, host.pid)

        command = ['unshare', '--cgroup', HERE / 'init/node', node, self.network.addresses[node], self.network.pod_subnets[node]]
        host.start(command, self._environment, prepare)

    def start_api_server(self, name: str) -> None:
        """Start an API server on one of `network.API_HOSTS`, and wait until the Service `kubernetes` includes it."""
        host, address = Host(self.directory, name), self.network.addresses[name]
        host.start([HERE / 'init/api-server', address, 'lease'], self._environment, lambda: self.network.plug(host))
        self._wait(lambda: self.kubectl('wait', f'--for=jsonpath={{.endpoints[?(@.addresses[0]=="{address}")].conditions.ready}}=true',
                                        '--timeout=5s', 'endpointslice/kubernetes'))

    @contextlib.contextmanager
    def hiding_from_dns(self, service: str) -> Iterator[None]:
        """Answer that this Service does not exist, as a DNS cache does for a while after the Service has been created."""
        def hide(text: str) -> None:
            (self.directory / 'hidden-names').write_text(text)
            # The DNS server reloads its names after a change of any EndpointSlice.
            self.kubectl('annotate', '--overwrite', 'endpointslice/kubernetes', f'example.com/reload={uuid.uuid4()}')

        hide(f' {service}.\n')
        try:
            yield
        finally:
            hide('')

    def power_off(self, name: str) -> None:
        """Kill a node or an API server's host. Its peers receive no FIN, RST or ICMP message. The page cache is not lost."""
        host = Host(self.directory, name)
        self.network.unplug(host)
        host.kill()

    def signal_kubelet(self, node: str, number: signal.Signals) -> None:
        self.nodes[node].run('sh', '-c', f'kill -{number.value} "$(cat /run/kubelet.pid)"')
