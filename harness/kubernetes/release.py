"""A release of the Helm chart, with clients that write through its read-write Service. New connections use PgBouncer if it is enabled."""

import contextlib
import json
import time
from pathlib import Path
from typing import Any

from lab import Failed
from lab.libpq import LibpqSession
from lab.pods import Namespace, Writer

from .client import ConnectingWriter

NAME = 'shop'
# The chart's defaults, in seconds.
TTL, LOOP_WAIT = 30, 10


class Release:
    """The checks use the leader lock, the Service's endpoints and SQL, and not the agents' own reports."""

    def __init__(self, space: Namespace, chart: Path, values: dict[str, Any], interval: float) -> None:
        self.space, self._chart, self._values = space, chart, values
        self._revisions = [(chart, values)]
        space.helm('install', NAME, chart, values)
        host = space.get('service', NAME)['spec']['clusterIP']
        server = f'host={host} dbname=postgres connect_timeout=5 tcp_user_timeout=5000 keepalives_idle=2 keepalives_interval=1'
        self._superuser = f'{server} user=postgres password={space.secret(NAME)["superuser-password"]}'
        self._wait_for_members()
        # While commits are blocked, the attempts accumulate. The limit keeps them from occupying all connection slots.
        self.sql("CREATE ROLE client LOGIN PASSWORD 'client' CONNECTION LIMIT 50;"
                  'CREATE TABLE ledger (id bigint PRIMARY KEY); GRANT INSERT ON ledger TO client')
        client = f'{server} user=client password=client'
        if values.get('pgbouncer', {}).get('enabled'):
            host = space.get('service', f'{NAME}-pooler')['spec']['clusterIP']
        self.connecting, self._connected = ConnectingWriter(f'{client} host={host}', interval), Writer(client)

    def close(self) -> None:
        self.connecting.stop()
        self._connected.stop()

    def sql(self, text: str) -> list[str]:
        return self.space.run('timeout', '60', 'psql', '-XAtqw', '-d', self._superuser, '-c', text).split()

    def succeeds(self, statement: str, address: str | None = None, options: str = '') -> bool:
        """Run a statement without a result set in a new session. The defaults are the read-write Service and the superuser."""
        session = LibpqSession(f'{self._superuser} connect_timeout=2 {f"host={address}" if address else ""} {options}')
        with contextlib.closing(session):
            return session.execute(statement)

    def execute(self, member: str, *command: str) -> str:
        return self.space.kubectl('exec', member, '-c', 'patroni', '--', *command)

    def jobs(self) -> list[Any]:
        return list(self.space.get('jobs', '-l', f'cluster-name={NAME}')['items'])

    def pods(self) -> list[Any]:
        return list(self.space.get('pods', '-l', 'statefulset.kubernetes.io/pod-name')['items'])

    def placement(self) -> dict[str, str]:
        """Return the node of each member."""
        return {pod['metadata']['name']: pod['spec'].get('nodeName', '') for pod in self.pods()}

    def annotations(self, key: str) -> dict[str, str]:
        """Return the contents of a DCS key, such as `leader` or `config`."""
        return dict(self.space.get('configmap', f'{NAME}-{key}')['metadata'].get('annotations', {}))

    def leader(self) -> str:
        return self.annotations('leader').get('leader', '')

    def _routed(self) -> list[str]:
        slices = self.space.get('endpointslices', '-l', f'kubernetes.io/service-name={NAME}')['items']
        return [endpoint['targetRef']['name'] for item in slices for endpoint in item['endpoints'] or []
                if endpoint['conditions']['ready']]

    def upgrade(self, values: dict[str, Any], chart: Path | None = None) -> None:
        """Replace these top-level values, and keep the others."""
        self._chart, self._values = chart or self._chart, self._values | values
        self._revisions.append((self._chart, self._values))
        self.space.helm('upgrade', NAME, self._chart, self._values)

    def roll_back(self, revision: int | None = None) -> None:
        """Return to that revision, by default the previous one."""
        revision = revision or len(self._revisions) - 1
        self._chart, self._values = self._revisions[revision - 1]
        self._revisions.append((self._chart, self._values))
        self.space.run('helm', 'rollback', NAME, str(revision), '-n', self.space.name)

    def apply_offline(self, values: dict[str, Any], chart: Path | None = None) -> None:
        """Like `upgrade`, but render without access to Kubernetes and apply on the server, as Argo CD does."""
        secrets = {'existingSecret': NAME, 'tls': {'from': 'secret', 'secretName': f'{NAME}-tls'}}
        self._chart, self._values = chart or self._chart, self._values | secrets | values
        manifest = self.space.run('helm', 'template', NAME, self._chart, '-n', self.space.name, '-f', '-', text=json.dumps(self._values))
        self.space.run('kubectl', 'apply', '-n', self.space.name, '--server-side', '--force-conflicts', '-f', '-', text=manifest)

    def scale(self, replicas: int) -> None:
        self.upgrade({'replicas': replicas})

    def wait_for_jobs(self) -> None:
        self.space.wait('all Jobs have succeeded', lambda: all(job['status'].get('succeeded') for job in self.jobs()))

    def wait_for_rollout(self) -> None:
        """Wait until all pods are up to date and ready, and the chart's Jobs have succeeded."""
        def is_complete() -> bool:
            members = self.space.get('statefulset', NAME)
            status = members['status']
            ready = [pod for pod in self.pods()
                     if is_ready(pod) and pod['metadata']['labels']['controller-revision-hash'] == status['updateRevision']]
            return bool(status['observedGeneration'] == members['metadata']['generation'] and len(ready) == members['spec']['replicas'])

        self.space.wait('all pods are up to date and ready', is_complete)
        self.wait_for_jobs()

    def switch_over(self, member: str) -> None:
        def attempt() -> bool:
            if self.leader() != member:
                self.execute(member, 'patronictl', 'switchover', '--candidate', member, '--force')
            return self.leader() == member

        self.space.wait(f'{member} is the leader', attempt)
        self.wait_until_healthy()

    def wait_for_writes(self, avoiding: str | None = None) -> str:
        """Wait until writes succeed steadily and the Service has only the leader, which is not on the node `avoiding`."""
        since = time.monotonic()

        def settled() -> str:
            # This check is first because it starts no process that would compete with a failover for the CPU.
            if not self.connecting.is_steady(since):
                raise Failed(f'writes fail, and were interrupted for {self.connecting.downtime(since):.0f} s')
            if (routed := self._routed()) != [leader := self.leader()]:
                raise Failed(f'the leader is "{leader}", but the Service routes to {routed}')
            if avoiding and self.placement().get(leader) == avoiding:
                raise Failed(f'the leader {leader} is still on {avoiding}')
            return leader

        return str(self.space.wait('the Service routes writes to the leader', settled))

    def _wait_for_members(self) -> None:
        members = {f'{NAME}-{number}' for number in range(self._values.get('replicas', 3))}

        def are_streaming() -> bool:
            states = {pod['metadata']['name']: 'deletionTimestamp' not in pod['metadata'] and is_ready(pod) for pod in self.pods()}
            if states != dict.fromkeys(members, True):
                raise Failed(f'not all pods are ready: {json.dumps(states)}')
            streaming = self.sql("SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'")
            if set(streaming) != members - {self.leader()}:
                raise Failed(f'these replicas are streaming: {streaming}')
            is_synchronous = len(members) > 1 and self._values.get('dcs', {}).get('synchronous_mode', True)
            return not is_synchronous or self.sql("SELECT bool_or(sync_state = 'quorum') FROM pg_stat_replication") == ['t']

        self.space.wait('all replicas are streaming, and commits are synchronous if configured', are_streaming)

    def wait_until_healthy(self) -> str:
        self._wait_for_members()
        return self.wait_for_writes()

    def prepare_for_fault(self) -> str:
        """Return the leader's node once the cluster can fail over."""
        self.wait_until_healthy()
        # In failsafe mode, a member that has run for less than `ttl` takes over only if all others respond.
        time.sleep(TTL)
        return self.placement()[self.wait_until_healthy()]

    def kept_connection(self, begin: float, end: float) -> bool:
        """Return whether the client with an open connection wrote during that period, and none of its writes failed."""
        times = {int(identifier): moment for identifier, moment in self._connected.acknowledged.copy().items()}
        first = max(identifier for identifier, moment in times.items() if moment < begin)
        last = min((identifier for identifier, moment in times.items() if moment > end), default=first)
        return last - first > 1 and all(identifier in times for identifier in range(first, last))

    def check_rows(self) -> int:
        """Return the number of acknowledged rows, or raise `Failed` if one is lost."""
        expected = self.connecting.acknowledged.copy() | set(self._connected.acknowledged.copy())
        if lost := expected - set(self.sql('SELECT id FROM ledger')):
            raise Failed(f'{len(lost)} of {len(expected)} acknowledged rows are lost: {sorted(lost)[:10]}')
        return len(expected)


def is_ready(pod_or_node: Any) -> bool:
    return any((state['type'], state['status']) == ('Ready', 'True') for state in pod_or_node['status'].get('conditions', []))
