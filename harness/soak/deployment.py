"""The network, the programs and the clusters of a run."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from lab import ROOT, Failed
from lab.network import VirtualNetwork, call_libc
from lab.sandbox import Sandbox

from .api_server import APIServerHost
from .archive import Archive
from .cluster import Cluster
from .cluster_setup import TESTED, MemberSetup, Setup
from .dcs import EtcdCluster
from .host import cgroup_root
from .node import SLOW_LIBRARY, Node
from .programs import Programs

CLONE_NEWNS, CLONE_NEWIPC = 0x20000, 0x8000000


def check_requirements() -> None:
    if not VirtualNetwork.is_possible() or not os.path.exists('/dev/loop-control'):
        raise Failed('the soak test requires root, /dev/net/tun and loop devices')
    if not os.access(cgroup_root(), os.W_OK):
        raise Failed(f'the soak test requires write access to "{cgroup_root()}"')


class Deployment:
    """Moves the calling process into new mount, IPC and network namespaces, so create it before any thread.

    `cleanup` removes everything that was created, even if the initialization fails. The first of `clusters` begins as the
    primary cluster, and the second, if any, as its standby cluster.
    """

    def __init__(self, setup: Setup, programs: Programs, seed: int, cleanup: contextlib.ExitStack) -> None:
        self._setup, self._programs, self._cleanup = setup, programs, cleanup
        self.sandbox = Sandbox(f'soak-{seed}.', password='secret')
        cleanup.callback(self.sandbox.clean)
        self.dir = self.sandbox.dir
        call_libc('unshare', CLONE_NEWNS | CLONE_NEWIPC)
        subprocess.check_call(['mount', '--make-rprivate', '/'])
        for name in ('volatile', 'mnt', 'empty', 'programs'):
            (self.dir / name).mkdir()
        for path in ('/dev/shm', self.dir / 'volatile'):
            subprocess.check_call(['mount', '-t', 'tmpfs', 'tmpfs', path])
        hosts = len(setup.all_members) + setup.etcd_members * (1 + setup.has_standby_cluster) + (setup.dcs == 'kubernetes')
        self.network = VirtualNetwork(hosts, seed)
        cleanup.callback(self.network.close)
        self._addresses = iter(self.network.addresses[1:])
        self._stage(programs)
        if setup.is_slow:
            source = Path(__file__).with_name('slow_postgres.c')
            subprocess.check_call(['cc', '-shared', '-fPIC', '-Wall', '-Werror', '-o', self.dir / SLOW_LIBRARY, source])
        self.archive = Archive(self.dir)
        self.clusters = [self._create_cluster(setup.members, source=None)]
        if setup.has_standby_cluster:
            self.clusters.append(self._create_cluster(setup.standby_members, source=self.clusters[0]))
        self.nodes = [node for cluster in self.clusters for node in cluster.hosts]

    def slow_down(self) -> None:
        """Apply the setup's slowness. A synchronous cluster must still commit quickly if its lagging member is promoted."""
        setup, lagging = self._setup, self.clusters[0].hosts[-1]
        for node in self.nodes:
            node.slow_down(setup.slowness, '*' if node is lagging and not setup.is_synchronous else lagging.address)
        self.archive.slow_down(setup.slowness)

    def _stage(self, programs: Programs) -> None:
        for name in {TESTED, *(member.program for member in self._setup.members)}:
            source, target = programs.directories[name], self.dir / 'programs' / name
            if programs.is_python(name):
                target.symlink_to(source)
            else:
                subprocess.check_call(
                    [ROOT / 'scripts/stage-binaries', target, 'postgres'], env=os.environ | {'BUILD': str(source)}
                )

    def _create_cluster(self, members: Sequence[MemberSetup], source: Cluster | None) -> Cluster:
        """Start a DCS and install its members. A standby cluster always uses etcd."""
        setup, programs, nodes, api_server = self._setup, self._programs, [], None
        for member in members:
            nodes.append(node := Node(setup, member, next(self._addresses), self.sandbox, self.network))
            for step in (node.remove, node.disk.thaw, node.log_disk.thaw):
                self._cleanup.callback(step)
        addresses = [next(self._addresses) for _ in range(setup.etcd_members)]
        etcd = EtcdCluster(addresses, self.sandbox, self.network, 'dr-etcd' if source else 'etcd')
        if setup.dcs == 'kubernetes' and not source:
            api_server = APIServerHost(next(self._addresses), self.sandbox, self.network, etcd, setup.kubernetes_objects)
        cluster = Cluster(setup, programs, nodes, etcd, api_server)
        for host in cluster.dcs_hosts:
            self._cleanup.callback(host.remove)
        shared = cluster.start_dcs()
        newest = programs.newest_postgres if setup.uses_newest_postgres else None
        for node in nodes:
            if source:
                node.configuration['bootstrap']['dcs']['standby_cluster'] = source.as_source
            node.install(newest or Path(self.sandbox.bindir), programs.pgbackrest(setup), shared)
        return cluster

    def save_logs(self, target: Path) -> None:
        """Copy the logs, the configuration files and the flight records."""
        for path in self.dir.glob('*.log'):
            shutil.copy(path, target)
        for node in self.nodes:
            shutil.copy(node.log, target / f'{node.name}.log')
            shutil.copy(node.dir / 'patroni.yml', target / f'{node.name}.yml')
            for path in [*node.dir.glob('*flight*'), *node.disk.path.glob('*flight*'), *node.data.glob('patroni.*')]:
                with contextlib.suppress(OSError):
                    (target / node.name).mkdir(exist_ok=True)
                    if path.is_dir():
                        shutil.copytree(path, target / node.name / path.name)
                    else:
                        shutil.copy(path, target / node.name)
