"""A cluster of real members with a real DCS."""
from __future__ import annotations

import argparse
import json
import random
import sys
import threading
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

from . import Failed, kubernetes
from .etcd import Etcd
from .member import Member
from .sandbox import Sandbox
from .wait import T, poll, wait_until

NAMES = ('anna', 'berta', 'clara')


class Cluster(Sandbox):
    """Subclasses configure the cluster through the class attributes. `options` provides `dcs` and `seed`."""
    member_class, size = Member, 3
    ttl, loop_wait, retry_timeout = 20, 2, 3
    # `clients` is the network that pg_hba.conf trusts.
    dcs_address, clients = '127.0.0.1', '127.0.0.1/32'
    poll_interval = 0.1

    def __init__(self, options: argparse.Namespace) -> None:
        super().__init__(f'patroni-{Path(sys.argv[0]).name}-{options.dcs}-{options.seed}.', password='chaos')
        self.options, self.dcs, self.random = options, options.dcs, random.Random(options.seed)
        # On Kubernetes, a member must have the name of its pod.
        self.names = [f'chaos-{number}' if self.dcs == 'kubernetes' else NAMES[number] for number in range(self.size)]
        self.members = {name: self.member_class(self, name) for name in self.names}
        self.problem: str | None = None
        self.kubernetes: kubernetes.APIServer | None = None
        self.stopping = threading.Event()
        self.log = (self.dir / 'chaos.log').open('a')
        self.report(f'{options.dcs}, seed {options.seed}, {self.dir}')

    def report(self, text: str) -> None:
        line = f'{datetime.now().astimezone():%H:%M:%S.%f}'[:-3] + f' {text}'
        print(line, flush=True)
        print(line, file=self.log, flush=True)

    def fail(self, text: str) -> None:
        """Record a failure from any thread. The next `check` raises the first one."""
        self.problem = self.problem or text

    def check(self) -> None:
        if self.problem:
            raise Failed(self.problem)

    def pause(self, low: float, high: float | None = None) -> None:
        """Sleep for `low` seconds, or for a random time up to `high`. A recorded failure ends the sleep."""
        poll(lambda: self.problem, low if high is None else self.random.uniform(low, high), 0.05)

    def until(self, what: str, condition: Callable[[], T | None], timeout: float = 90) -> T:
        return wait_until(what, condition, timeout, self.poll_interval)

    def prepare(self) -> None:
        """Start the DCS and write the configuration files, without starting a member."""
        self.stage_binaries()
        dcs = self.start_dcs()
        for member in self.members.values():
            member.dir.mkdir()
            self.prepare_member(member)
            member.install(member.configuration('chaos', dcs, f'''\
  dcs:
    ttl: {self.ttl}
    loop_wait: {self.loop_wait}
    retry_timeout: {self.retry_timeout}
    # An interrupted pg_rewind can leave a data directory that must be cloned again.
    postgresql: {{use_pg_rewind: true, remove_data_directory_on_rewind_failure: true}}
  initdb: [{{encoding: UTF8}}, {{locale: C.UTF-8}}, data-checksums]
  pg_hba: ['local all all trust', 'host all all {self.clients} trust', 'host replication all {self.clients} trust']'''))

    def prepare_member(self, member: Member) -> None:
        """Create the files that a member needs besides patroni.yml. An override can also change the member's paths."""
        if self.kubernetes:
            (member.dir / 'kubeconfig').write_text(self.kubernetes.kubeconfig(member.name))
            member.environment = {'KUBECONFIG': str(member.dir / 'kubeconfig')}

    def start_dcs(self) -> str:
        """Start the DCS and return its section of patroni.yml."""
        if self.dcs == 'etcd3':
            port = self.start_etcd(Etcd('chaos', self.dir / 'etcd', host=self.dcs_address))
            return f"etcd3: {{hosts: ['{self.dcs_address}:{port}']}}"
        if self.dcs == 'kubernetes':
            self.kubernetes = kubernetes.APIServer(self.dir)
            return f'kubernetes: {json.dumps(kubernetes.SETTINGS)}'
        return f'embedded: {{path: {self.dir}/store.db}}'

    def primary(self) -> Member | None:
        """Return the member that reports the primary role, or None unless exactly one does."""
        primaries = [member for member in self.members.values() if member.is_primary()]
        return primaries[0] if len(primaries) == 1 else None

    def replicas(self) -> list[Member]:
        primary = self.primary()
        return [member for member in self.members.values() if member is not primary]

    def conninfo(self) -> str:
        """Return a connection string that selects the writable member."""
        hosts, ports = ','.join(m.address for m in self.members.values()), ','.join(str(m.port) for m in self.members.values())
        return (f'host={hosts} port={ports} user=postgres password={self.password} dbname=postgres connect_timeout=2 '
                'target_session_attrs=read-write')

    def patch_config(self, change: object) -> bool:
        """Change the dynamic configuration through the first member that accepts the request."""
        return any(member.request('config', 'PATCH', change)[0] == 200 for member in self.members.values())

    def run_test(self, test: Callable[[], object], keep: bool = False) -> int:
        """Run `test`, clean up and return the exit status. After a failure, keep the directory and print its path last."""
        failed = True
        try:
            test()
            failed = False
        except Failed as problem:
            self.report(f'FAILED: {problem}')
        finally:
            self.clean(keep=failed or keep)
            if failed or keep:
                print(self.dir, flush=True)
        return int(failed)

    def clean(self, keep: bool = False) -> None:
        self.stopping.set()
        for member in self.members.values():
            member.may_be_dead = True
        if self.kubernetes:
            self.kubernetes.stop(keep)
        super().clean(keep)
