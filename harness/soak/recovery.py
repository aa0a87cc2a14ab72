"""Waits until the cluster has recovered from an episode, and takes an operator's last steps if it does not."""

from __future__ import annotations

import re
import time
from typing import NamedTuple

from .cluster import SCOPE
from .history import LOCAL_ROWS, ROWS, Span
from .node import Node
from .system import System

# The bound for a recovery. It includes the expiry of the leader lock, an election, and a rewind or a base backup.
RECOVERY_TIMEOUT = 150


class Problem(NamedTuple):
    """`node` is the member at fault, or None if that is unknown."""

    text: str
    node: Node | None = None
    needs_leader: bool = False


def _last_error(node: Node | None) -> str:
    errors = re.findall(r'(?:ERROR|FATAL|PANIC): +(.*)', node.log.read_text(errors='replace')) if node else []
    return f' (last error: {errors[-1][:200]})' if errors else ''


class Recovery:
    def __init__(self, system: System) -> None:
        self._system, self._cluster, self._history = system, system.cluster, system.history

    def wait(self, timeout: float = RECOVERY_TIMEOUT) -> Problem | None:
        """Return None as soon as the cluster is healthy twice in a row, or the last problem after the timeout."""
        start, successes = self._history.now, 0
        while True:
            for node in self._cluster.nodes:
                node.start()
            problem = self._problem(start)
            successes = 0 if problem else successes + 1
            if successes == 2 or (problem and self._history.now > start + timeout):
                return problem
            time.sleep(1)

    def recover(self, episode: int, spans: list[Span]) -> bool:
        """Return whether the run can continue."""
        if not (problem := self.wait()):
            return True
        has_lost_data = any(span.action == 'lose-disk' for span in spans)
        self._system.report(
            'no-recovery',
            f'{RECOVERY_TIMEOUT} s after the last step, {problem.text}{_last_error(problem.node)}',
            *([problem.node] if problem.node else self._system.leaders(min((span.start for span in spans), default=0))),
            excuse='no remaining member is known to have all commits' if problem.needs_leader and has_lost_data else '',
        )
        if problem.needs_leader:
            candidates = [node for node in self._cluster.nodes if 'nofailover' not in node.tags and node.query('SELECT 1')]
            if not candidates:
                return False
            target, command = candidates[0], ['failover', SCOPE, '--candidate']
        elif problem.node and not problem.node.is_primary:
            target, command = problem.node, ['reinit', SCOPE]
        else:
            return False
        span = Span(command[0], 'repair', episode, self._history.now, target=target.name, is_disruptive=problem.needs_leader)
        self._cluster.control([*command, target.name, '--force'])
        span.end = self._history.now
        self._history.spans.append(span)
        return not self.wait(RECOVERY_TIMEOUT / 2)

    def _problem(self, since: float) -> Problem | None:
        if (self._cluster.read_key('config') or {}).get('pause'):
            self._cluster.control(['resume', SCOPE])
            return Problem('the cluster is in maintenance mode')
        for kind in ('restore', 'upgrade'):
            if (self._cluster.read_key(kind) or {}).get('step', 'done') not in ('done', 'failed', 'cancelled'):
                return Problem(f'the {kind} is in progress')
        if (claim := self._cluster.read_key('operation') or {}).get('phase') in ('preparing', 'committed'):
            return Problem(f'the operation key is still claimed for {claim.get("kind")}')
        primaries = [node for node in self._cluster.nodes if node.is_primary]
        if len(primaries) != 1:
            return Problem(f'{len(primaries)} servers are primaries', needs_leader=not primaries)
        (primary,) = primaries
        if stopped := [node for node in self._cluster.replicas if not node.is_streaming]:
            return Problem(f'{stopped[0].name} is not streaming', stopped[0])
        if not self._history.has_committed_since(max(since, self._history.now - 5)):
            return Problem(f'{primary.name} acknowledges no commits')
        return self._replication_problem(primary)

    def _replication_problem(self, primary: Node) -> Problem | None:
        if primary.request('primary')[0] != 200:
            return Problem(f'the health check does not report {primary.name} as the primary', primary)
        if (primary.data / 'standby.signal').exists():
            return Problem(f'the primary {primary.name} has standby.signal', primary)
        if self._cluster.setup.is_synchronous:
            if not primary.query("SELECT FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')"):
                return Problem(f'{primary.name} has no synchronous standby')
            if self._cluster.etcd.hosts and not (self._cluster.read_key('sync') or {}).get('sync_standby'):
                return Problem('/sync lists no standby')
        # Rows with higher IDs might still be in transit.
        fence = min((write.id for write in self._history.writes[-1:]), default=0)
        checksum = f'SELECT count(*), sum(hashint8(id)) FROM (TABLE {ROWS} UNION ALL TABLE {LOCAL_ROWS}) ids WHERE id <= {fence}'
        for node in self._cluster.replicas:
            for _ in range(4):
                if (expected := primary.query(checksum)) and node.query(checksum) == expected:
                    break
                time.sleep(0.3)
            else:
                return Problem(f'the data of {node.name} differs from that of {primary.name}', node)
        return None
