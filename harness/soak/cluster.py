"""The hosts, the network and the DCS of a run."""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from lab import ROOT, Failed
from lab.network import VirtualNetwork, call_libc
from lab.sandbox import Sandbox

from .api_server import APIServerHost
from .cluster_setup import TESTED, Setup
from .dcs import EtcdCluster
from .host import Host, cgroup_root
from .node import Node
from .programs import Programs

CLONE_NEWNS, CLONE_NEWIPC = 0x20000, 0x8000000
# harness/kubernetes/lab.py creates pods for this cluster name.
SCOPE = 'chaos'
# All faults of an episode end within three minutes.
COMMAND_TIMEOUT = 330


class Result(NamedTuple):
    """The result of a command. `status` is None after a timeout."""

    status: int | None
    output: str


def check_requirements() -> None:
    if not VirtualNetwork.is_possible() or not os.path.exists('/dev/loop-control'):
        raise Failed('the soak test requires root, /dev/net/tun and loop devices')
    if not os.access(cgroup_root(), os.W_OK):
        raise Failed(f'the soak test requires write access to "{cgroup_root()}"')


class Cluster:
    """Moves the calling process into new mount, IPC and network namespaces, so create it before any thread.

    `cleanup` removes everything that was created, even if the initialization fails.
    """

    def __init__(self, setup: Setup, programs: Programs, seed: int, cleanup: contextlib.ExitStack) -> None:
        self.setup, self.is_python, self.newest_postgres = setup, programs.is_python(), programs.newest_postgres
        self.sandbox = Sandbox(f'soak-{seed}.', password='secret')
        cleanup.callback(self.sandbox.clean)
        self.dir = self.sandbox.dir
        call_libc('unshare', CLONE_NEWNS | CLONE_NEWIPC)
        subprocess.check_call(['mount', '--make-rprivate', '/'])
        for name in ('volatile', 'mnt', 'empty', 'programs'):
            (self.dir / name).mkdir()
        for path in ('/dev/shm', self.dir / 'volatile'):
            subprocess.check_call(['mount', '-t', 'tmpfs', 'tmpfs', path])
        hosts = len(setup.members) + setup.etcd_members
        self.network = VirtualNetwork(hosts + (setup.dcs == 'kubernetes'), seed)
        cleanup.callback(self.network.close)
        self._stage(programs)
        self.etcd = EtcdCluster(self.network.addresses[len(setup.members) + 1 : hosts + 1], self.sandbox, self.network)
        self.dcs_hosts: list[Host] = [*self.etcd.hosts]
        self.api_server: APIServerHost | None = None
        if setup.dcs == 'kubernetes':
            address = self.network.addresses[-1]
            self.api_server = APIServerHost(address, self.sandbox, self.network, self.etcd, setup.kubernetes_objects)
            self.dcs_hosts.append(self.api_server)
        for host in self.dcs_hosts:
            cleanup.callback(host.remove)
        self.nodes: list[Node] = []
        for index in range(len(setup.members)):
            self.nodes.append(node := Node(setup, index, self.sandbox, self.network))
            for step in (node.remove, node.disk.thaw, node.log_disk.thaw):
                cleanup.callback(step)
        self._environment = self.sandbox.minimal_environment
        shared = {'scope': SCOPE, **self._start_dcs()}
        (self.dir / 'patronictl.yml').write_text(json.dumps(shared))
        newest = programs.newest_postgres if setup.uses_newest_postgres else None
        for node in self.nodes:
            node.install(newest or Path(self.sandbox.bindir), shared)

    def _stage(self, programs: Programs) -> None:
        for name in {TESTED, *(member.program for member in self.setup.members)}:
            source, target = programs.directories[name], self.dir / 'programs' / name
            if programs.is_python(name):
                target.symlink_to(source)
            else:
                subprocess.check_call(
                    [ROOT / 'scripts/stage-binaries', target, 'postgres'], env=os.environ | {'BUILD': str(source)}
                )

    def _start_dcs(self) -> dict[str, Any]:
        """Start the DCS and return its section of the configuration."""
        if self.setup.dcs == 'embedded':
            return {'embedded': {'path': f'{self.dir}/store.db'}}
        self.etcd.start()
        if not self.api_server:
            return self.etcd.section
        self.api_server.install(len(self.nodes))
        for node in self.nodes:
            (node.dir / 'kubeconfig').write_text(self.api_server.server.kubeconfig(node.name))
            node.environment['KUBECONFIG'] = f'{node.dir}/kubeconfig'
        self._environment = self._environment | {'KUBECONFIG': self.nodes[0].environment['KUBECONFIG']}
        return self.api_server.section

    @contextlib.contextmanager
    def dcs_down(self, hosts: Sequence[Host]) -> Iterator[None]:
        """Kill DCS hosts and restart them at the end. The outage includes the startup of the API server, which is slow."""
        with contextlib.ExitStack() as stack:
            for host in hosts:
                stack.enter_context(host.kept_down)
                host.kill()
            yield
        if self.api_server:
            self.api_server.wait_until_ready()

    def node(self, name: str) -> Node:
        return next(node for node in self.nodes if node.name == name)

    @property
    def primary(self) -> Node | None:
        """The first server that is known to run as a primary. During split-brain, there is another."""
        return next((node for node in self.nodes if node.is_primary), None)

    @property
    def replicas(self) -> list[Node]:
        return [node for node in self.nodes if not node.is_primary]

    def read_text(self, name: str) -> str | None:
        """Return the value of a key, which is empty if the key is missing, or None if the DCS cannot be read."""
        return self.api_server.read_text(SCOPE, name) if self.api_server else self.etcd.read_text(f'/service/{SCOPE}/{name}')

    def read_key(self, name: str) -> dict[str, Any] | None:
        text = self.read_text(name)
        return None if text is None else json.loads(text or '{}')

    def control(self, arguments: Sequence[object], answer: str = '') -> Result:
        """Run the tested patronictl on the operator's host, and log its output. With `answer`, it runs on a terminal."""
        command = [
            *self.sandbox.as_user,
            self.dir / 'programs' / TESTED / 'patronictl',
            '-c',
            self.dir / 'patronictl.yml',
            *arguments,
        ]
        if answer:
            command = ['script', '--quiet', '--echo=never', '--return', '--command', shlex.join(map(str, command)), '/dev/null']
        try:
            done = subprocess.run(
                list(map(str, command)),
                cwd=self.dir,
                env=self._environment,
                input=answer.encode(),
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=COMMAND_TIMEOUT,
                check=False,
            )
            result = Result(done.returncode, done.stdout.decode(errors='replace'))
        except subprocess.TimeoutExpired as expired:
            result = Result(None, (expired.output or b'').decode(errors='replace'))
        with (self.dir / 'patronictl.log').open('a') as log:
            log.write(f'$ patronictl {" ".join(map(str, arguments))}\n{result.output}(exit status {result.status})\n\n')
        return result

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
