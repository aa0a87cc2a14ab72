"""A cluster with the pgBackRest configuration of examples/pgbackrest."""
import argparse
import json
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Sequence

from . import ROOT, Failed
from .cluster import Cluster
from .member import Member
from .ports import free_port
from .processes import Process
from .sandbox import Sandbox
from .wait import T

EXAMPLE = ROOT / 'examples/pgbackrest'


class BackupMember(Member):
    """A member with a pgBackRest configuration directory and server port of its own."""

    def __init__(self, cluster: Sandbox, name: str, scope: str = 'batman') -> None:
        super().__init__(cluster, name)
        self.scope, self.backrest_port, self.backrest_dir = scope, free_port(), self.dir / 'pgbackrest'
        self.environment = {'PGBACKREST_CONFIG_PATH': str(self.backrest_dir), 'PATRONI_API': self.url('').rstrip('/')}

    def run(self, *command: object, may_fail: bool = False) -> subprocess.CompletedProcess[str]:
        """Run a command as the unprivileged user, with the member's environment."""
        result = subprocess.run(
            [*self.cluster.as_user, 'env', *(f'{name}={value}' for name, value in self.environment.items()), *map(str, command)],
            cwd=self.cluster.dir, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False)
        if result.returncode and not may_fail:
            raise Failed(f'{self.name}: {" ".join(map(str, command))}: {result.returncode}: {result.stdout}{result.stderr}')
        return result

    def control(self, *arguments: object) -> str:
        """Run patronictl and return its output."""
        return self.run(self.cluster.dir / 'bin/patronictl', '-c', self.dir / 'patroni.yml', *arguments).stdout

    def is_streaming(self) -> bool:
        status, body = self.request('patroni')
        state = json.loads(body) if status else {}
        return bool(state.get('role') == 'replica' and state.get('replication_state') == 'streaming')


class BackupCluster(Cluster):
    """`repository` is the repository's pgBackRest configuration. `extra_members` belong to other clusters on the same etcd."""
    member_class, poll_interval = BackupMember, 0.3

    def __init__(self, options: argparse.Namespace) -> None:
        super().__init__(options)
        self.servers: list[Process] = []
        self.extra_members: list[BackupMember] = []
        self.script, self.repository, self._start = self.dir / 'bin/patroni-backup', '', time.monotonic()

    def step(self, text: str) -> None:
        self.report(f'{time.monotonic() - self._start:4.0f} s  {text}')

    def until(self, what: str, condition: Callable[[], T | None], timeout: float = 120) -> T:
        """Wait for `condition`, and fail early if an agent crashes."""
        def checked() -> T | None:
            if not (value := condition()):
                for member in [*self.members.values(), *self.extra_members]:
                    if member.has_crashed():
                        raise Failed(f'the agent of {member.name} has ended while this was awaited: {what}')
            return value
        return super().until(what, checked, timeout)

    def require(self, what: str, condition: object) -> None:
        if not condition:
            raise Failed(f'not so: {what}')

    def install(self, member: BackupMember, others: Sequence[BackupMember], stanza: str = 'main') -> None:
        """Write the example's files with the member's ports and paths. etcd must be running."""
        assert self.etcd
        (member.dir / 'patroni.yml').mkdir(parents=True)
        (member.backrest_dir / 'conf.d').mkdir(parents=True)
        (member.dir / 'patroni.yml/10-member.yml').write_text(member.configuration(
            member.scope, f"etcd3: {{hosts: ['127.0.0.1:{self.etcd.port}']}}", '''\
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 3, postgresql: {use_pg_rewind: true}}
  initdb: [{encoding: UTF8}, {locale: C.UTF-8}, data-checksums]
  pg_hba: ['local all all trust', 'host all all 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust']'''))
        (member.dir / 'patroni.yml/20-pgbackrest.yml').write_text(
            (EXAMPLE / 'member.yml').read_text().replace('/usr/local/bin/patroni-backup', str(self.script)))
        text = (EXAMPLE / 'pgbackrest.conf').read_text().replace('/etc/pgbackrest/', f'{self.dir}/certificates/')
        text = text.replace('[main]', f'log-path={member.dir}\nlock-path={member.dir}/lock\n'
                                      f'tls-server-port={member.backrest_port}\n\n[{stanza}]\npg1-socket-path={member.dir}')
        for number, peer in enumerate([member, *others], 1):
            text = re.sub(rf'(?m)^pg{number}-path=.*', f'pg{number}-path={peer.data}', text)
            text = re.sub(rf'(?m)^pg{number}-port=.*', f'pg{number}-port={peer.port}', text)
            text = re.sub(rf'(?m)^pg{number}-host=.*', f'pg{number}-host=127.0.0.1\npg{number}-host-port={peer.backrest_port}\n'
                          f'pg{number}-host-config-path={peer.backrest_dir}\npg{number}-socket-path={peer.dir}', text)
        if not others:
            text = re.sub(r'(?m)^pg[23]-.*\n', '', text)
        (member.backrest_dir / 'pgbackrest.conf').write_text(text)
        (member.backrest_dir / 'conf.d/repository.conf').write_text(self.repository)
        if self.user:
            for path in [member.dir, *member.dir.rglob('*')]:
                shutil.chown(path, 'postgres', 'postgres')

    def serve(self, *command: object, switch_user: bool = True) -> None:
        """Start an auxiliary server that runs until `clean`."""
        self.servers.append(self.spawn(self.dir / 'servers.log', *command, switch_user=switch_user))

    def make_repository(self) -> str:
        """Create a repository on the local disk and return its configuration."""
        (self.dir / 'repository').mkdir()
        shutil.chown(self.dir / 'repository', 'postgres')
        return (EXAMPLE / 'repository-volume.conf').read_text().replace('/backup', f'{self.dir}/repository')

    def rows(self, member: Member) -> list[str]:
        return member.sql('SELECT what FROM story ORDER BY number')

    def made_by(self, member: Member, method: str) -> bool:
        """Return whether `method` created the replica."""
        return f'replica has been created using {method}' in member.log.read_text()

    def clean(self, keep: bool = False) -> None:
        for server in self.servers:
            server.terminate()
        super().clean(keep)
