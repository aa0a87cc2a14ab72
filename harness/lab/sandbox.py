"""A temporary directory whose processes do not outlive the script."""
from __future__ import annotations

import os
import pwd
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

from . import ROOT
from .etcd import Etcd
from .processes import Process


class Sandbox:
    """When the script exits, even by SIGKILL, scripts/cluster-janitor kills every process whose arguments name the directory.

    Under root, the directory belongs to `postgres`, and `as_user` is the command prefix that switches to that user.
    """

    def __init__(self, prefix: str, password: str) -> None:
        self.password = password
        self.bindir = subprocess.check_output([ROOT / 'scripts/postgres-bindir'], text=True).strip()
        self.dir = Path(tempfile.mkdtemp(prefix=prefix))
        self.dir.chmod(0o755)
        os.mkfifo(self.dir / 'lifeline')
        self._janitor = subprocess.Popen([ROOT / 'scripts/cluster-janitor', self.dir], start_new_session=True)
        # This blocks until the janitor has opened the pipe. Otherwise the janitor could miss an early close and wait for ever.
        self._lifeline = os.open(self.dir / 'lifeline', os.O_WRONLY | os.O_CLOEXEC)
        self.minimal_environment = {'PATH': '/usr/local/bin:/usr/bin:/bin', 'HOME': str(self.dir), 'LANG': 'C.UTF-8'}
        self.etcd: Etcd | None = None
        self.user = 'postgres' if os.geteuid() == 0 else None
        self.as_user: list[str] = []
        if self.user:
            account = pwd.getpwnam(self.user)
            os.chown(self.dir, account.pw_uid, account.pw_gid)
            self.as_user = ['setpriv', f'--reuid={account.pw_uid}', f'--regid={account.pw_gid}', '--init-groups', '--']

    def stage_binaries(self) -> None:
        """Copy patroni and patronictl from $BUILD to bin/, where the unprivileged user can execute them."""
        subprocess.check_call([ROOT / 'scripts/stage-binaries', self.dir / 'bin', self.user or ''])

    def spawn(self, log: Path, *command: object, env: Mapping[str, str] | None = None, switch_user: bool = True) -> Process:
        """Start a server in a session of its own and append its output to `log`."""
        with open(log, 'a') as output:
            return subprocess.Popen([*(self.as_user if switch_user else []), *map(str, command)], cwd=self.dir, env=env,
                                    stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)

    def start_etcd(self, etcd: Etcd | None = None) -> int:
        """Start `etcd`, by default one on free loopback ports, and return its client port."""
        self.etcd = etcd or Etcd('lab', self.dir / 'etcd')
        self.etcd.start(lambda command: self.spawn(self.dir / 'etcd.log', *command))
        return self.etcd.port

    def clean(self, keep: bool = False) -> None:
        """Kill the remaining processes and, unless `keep` is set, remove the directory."""
        if keep:
            (self.dir / 'keep').touch()
        os.close(self._lifeline)
        # Deleting a repository with many backups can take minutes on a busy disk.
        self._janitor.wait(timeout=600)
