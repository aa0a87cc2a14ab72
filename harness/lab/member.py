"""One agent with its PostgreSQL server."""
from __future__ import annotations

import shutil
import signal
import subprocess

from . import Failed
from .ports import free_port
from .processes import Process, command_line, send_signal
from .psql import Psql
from .rest import http
from .sandbox import Sandbox


class Member:
    """The files, ports and processes of a member. `may_be_dead` is false while an exit of the agent counts as a failure."""
    scheme, address = 'http', '127.0.0.1'

    def __init__(self, cluster: Sandbox, name: str) -> None:
        self.cluster, self.name, self.dir = cluster, name, cluster.dir / name
        self.data, self.log = self.dir / 'data', self.dir / 'agent.log'
        self.rest, self.port = free_port(), free_port()
        self.environment: dict[str, str] = {}
        self.agent: Process | None = None
        self.may_be_dead = True

    def configuration(self, scope: str, dcs: str, bootstrap: str, parameters: str = '') -> str:
        """Return patroni.yml. `dcs` is the whole DCS section, and `bootstrap` is the indented body of its section."""
        password = self.cluster.password
        return f'''scope: {scope}
name: {self.name}
restapi: {{listen: '{self.address}:{self.rest}', connect_address: '{self.address}:{self.rest}'}}
{dcs}
bootstrap:
{bootstrap}
postgresql:
  listen: {self.address}:{self.port}
  connect_address: {self.address}:{self.port}
  data_dir: {self.data}
  bin_dir: {self.cluster.bindir}
  pgpass: {self.dir}/pgpass
  authentication:
    superuser: {{username: postgres, password: {password}}}
    replication: {{username: replicator, password: {password}}}
    rewind: {{username: rewinder, password: {password}}}
  parameters: {{unix_socket_directories: {self.dir}, shared_buffers: 16MB{parameters and ', ' + parameters}}}
'''

    def install(self, configuration: str) -> None:
        """Write patroni.yml to the member's directory and give the directory to the unprivileged user."""
        self.dir.mkdir(exist_ok=True)
        (self.dir / 'patroni.yml').write_text(configuration)
        if self.cluster.user:
            shutil.chown(self.dir, self.cluster.user)

    def url(self, path: str) -> str:
        return f'{self.scheme}://{self.address}:{self.rest}/{path}'

    def request(self, path: str, method: str = 'GET', body: object = None, timeout: float = 3) -> tuple[int, str]:
        return http(self.url(path), method, body, timeout)

    def is_primary(self, timeout: float = 2) -> bool:
        return self.request('primary', timeout=timeout)[0] == 200

    def conninfo(self) -> str:
        return (f'host={self.address} port={self.port} user=postgres password={self.cluster.password} dbname=postgres '
                'connect_timeout=2')

    def psql(self) -> Psql:
        return Psql(f'{self.cluster.bindir}/psql', self.conninfo())

    def query(self, sql: str, timeout: float) -> list[str] | None:
        """Run one statement on a new connection. Return None after an error or a timeout."""
        psql = self.psql()
        rows = psql.query(sql, timeout)
        psql.close()
        return rows

    def sql(self, sql: str) -> list[str]:
        """Run one statement that must succeed."""
        if (rows := self.query(sql, 20)) is None:
            raise Failed(f'{self.name} does not answer: {sql}')
        return rows

    @property
    def process(self) -> Process:
        """The latest agent process of a member that has been started."""
        assert self.agent, f'{self.name} has not been started'
        return self.agent

    def start(self) -> None:
        """Start the agent unless it is running."""
        if not self.agent or self.agent.poll() is not None:
            self.agent = self.cluster.spawn(self.log, self.cluster.dir / 'bin/patroni', self.dir / 'patroni.yml',
                                            env=self.cluster.minimal_environment | self.environment)
            self.may_be_dead = False

    def terminate(self) -> None:
        """Send SIGTERM to the agent without waiting for it to exit."""
        self.may_be_dead = True
        self.process.terminate()

    def wait_for_exit(self, timeout: float) -> None:
        """Require that the agent exits with status 0 within `timeout` seconds."""
        try:
            status = self.process.wait(timeout)
        except subprocess.TimeoutExpired:
            raise Failed(f'the agent of {self.name} did not exit within {timeout} s') from None
        if status:
            raise Failed(f'the agent of {self.name} exited with status {status}')

    def stop(self, timeout: float = 60) -> None:
        """Shut down the agent and PostgreSQL cleanly."""
        self.terminate()
        self.wait_for_exit(timeout)

    def kill_agent(self) -> None:
        self.may_be_dead = True
        self.process.kill()
        self.process.wait()

    def kill(self) -> None:
        """Kill the agent and then PostgreSQL, as a node failure would."""
        self.kill_agent()
        send_signal(self.postmaster(), signal.SIGKILL)

    def has_crashed(self) -> bool:
        return not self.may_be_dead and self.process.poll() is not None

    def postmaster(self) -> int | None:
        try:
            pid = int((self.data / 'postmaster.pid').read_text().split()[0])
        except (OSError, ValueError, IndexError):
            return None
        return pid if str(self.data) in command_line(pid) else None
