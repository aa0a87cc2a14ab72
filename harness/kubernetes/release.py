"""A release of the Helm chart, with clients that write through its read-write Service."""

import json
import time
from pathlib import Path
from typing import Any

from lab import Failed
from lab.pods import Namespace, Writer

from .client import ConnectingWriter

NAME = 'shop'
# The chart's default, in seconds.
TTL = 30


class Release:
    """The checks use the leader lock, the Service's endpoints and SQL, and not the agents' own reports."""

    def __init__(self, space: Namespace, chart: Path, values: dict[str, Any], interval: float) -> None:
        self.space, self._chart, self._values = space, chart, values
        space.helm('install', NAME, chart, values)
        host = space.get('service', NAME)['spec']['clusterIP']
        server = f'host={host} dbname=postgres connect_timeout=5 tcp_user_timeout=5000 keepalives_idle=2 keepalives_interval=1'
        self._superuser = f'{server} user=postgres password={space.secret(NAME)["superuser-password"]}'
        self._wait_for_members()
        # While commits are blocked, the attempts accumulate. The limit keeps them from occupying all connection slots.
        self._sql("CREATE ROLE client LOGIN PASSWORD 'client' CONNECTION LIMIT 50;"
                  'CREATE TABLE ledger (id bigint PRIMARY KEY); GRANT INSERT ON ledger TO client')
        client = f'{server} user=client password=client'
        self.connecting, self._connected = ConnectingWriter(client, interval), Writer(client)

    def close(self) -> None:
        self.connecting.stop()
        self._connected.stop()

    def _sql(self, text: str) -> list[str]:
        return self.space.run('timeout', '60', 'psql', '-XAtqw', '-d', self._superuser, '-c', text).split()

    def _pods(self) -> list[Any]:
        return list(self.space.get('pods', '-l', 'statefulset.kubernetes.io/pod-name')['items'])

    def placement(self) -> dict[str, str]:
        """Return the node of each member."""
        return {pod['metadata']['name']: pod['spec'].get('nodeName', '') for pod in self._pods()}

    def leader(self) -> str:
        return str(self.space.get('configmap', f'{NAME}-leader')['metadata'].get('annotations', {}).get('leader', ''))

    def _routed(self) -> list[str]:
        slices = self.space.get('endpointslices', '-l', f'kubernetes.io/service-name={NAME}')['items']
        return [endpoint['targetRef']['name'] for item in slices for endpoint in item['endpoints'] or []
                if endpoint['conditions']['ready']]

    def scale(self, replicas: int) -> None:
        self._values = self._values | {'replicas': replicas}
        self.space.helm('upgrade', NAME, self._chart, self._values)

    def switch_over(self, member: str) -> None:
        def attempt() -> bool:
            if self.leader() != member:
                self.space.kubectl('exec', member, '-c', 'patroni', '--', 'patronictl', 'switchover', '--candidate', member, '--force')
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
            states = {pod['metadata']['name']: 'deletionTimestamp' not in pod['metadata'] and is_ready(pod) for pod in self._pods()}
            if states != dict.fromkeys(members, True):
                raise Failed(f'not all pods are ready: {json.dumps(states)}')
            streaming = self._sql("SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'")
            if set(streaming) != members - {self.leader()}:
                raise Failed(f'these replicas are streaming: {streaming}')
            return len(members) == 1 or self._sql("SELECT bool_or(sync_state = 'quorum') FROM pg_stat_replication") == ['t']

        self.space.wait('all replicas are streaming, and commits are synchronous', are_streaming)

    def wait_until_healthy(self) -> str:
        self._wait_for_members()
        return self.wait_for_writes()

    def prepare_for_fault(self) -> str:
        """Return the leader's node once the cluster can fail over."""
        self.wait_until_healthy()
        # In failsafe mode, a member that has run for less than `ttl` takes over only if all others respond.
        time.sleep(TTL)
        return self.placement()[self.wait_until_healthy()]

    def check_rows(self) -> int:
        """Return the number of acknowledged rows, or raise `Failed` if one is lost."""
        expected = self.connecting.acknowledged.copy() | set(self._connected.acknowledged.copy())
        if lost := expected - set(self._sql('SELECT id FROM ledger')):
            raise Failed(f'{len(lost)} of {len(expected)} acknowledged rows are lost: {sorted(lost)[:10]}')
        return len(expected)


def is_ready(pod_or_node: Any) -> bool:
    return any((state['type'], state['status']) == ('Ready', 'True') for state in pod_or_node['status'].get('conditions', []))
