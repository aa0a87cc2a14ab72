"""Waits until the cluster has recovered from an episode, and takes an operator's last steps if it does not."""

from __future__ import annotations

import math
import re
import time
from collections.abc import Collection
from typing import NamedTuple

from .cluster import SCOPE, Cluster
from .history import LOCAL_ROWS, ROWS, Span
from .node import Node
from .rebuild_causes import excuse_for_rebuild
from .system import System
from .tolerance import PLANNED, is_harmless

# The seconds for a rewind or a base backup of a small database.
REBUILD_TIME = 20
TIMELINE_HISTORY = """SELECT timeline, pg_read_file('pg_wal/' || timeline || '.history', 0, 1000000, true)
    FROM left(pg_walfile_name(pg_current_wal_lsn()), 8) timeline"""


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
        self._system, self._history = system, system.history
        # The first new leader can be a member that has to step down again.
        self._timeout = 2 * system.cluster.setup.failover_timeout + REBUILD_TIME
        self._resumed_at = 0.0

    @property
    def _cluster(self) -> Cluster:
        return self._system.cluster

    def wait(self, timeout: float = 0, repaired: Collection[Node | None] = ()) -> Problem | None:
        """Return None as soon as the cluster is healthy twice in a row, or the last problem after the timeout.

        Without pg_rewind, a diverged member gets only the time to start. The members in `repaired` are being rebuilt.
        """
        start, successes, timeout = self._history.now, 0, timeout or self._timeout
        setup = self._cluster.setup
        next_check = math.inf if setup.uses_rewind else start + setup.reconnection_time + setup.slowness.crash_recovery
        while True:
            for node in self._system.nodes:
                node.start()
            problem = self._problem(start)
            successes = 0 if problem else successes + 1
            if successes == 2 or (problem and self._history.now > start + timeout):
                return problem
            if problem and problem.node and problem.node not in repaired and self._history.now > next_check:
                if self._has_diverged(problem.node):
                    return problem
                next_check = self._history.now + 10
            time.sleep(1)

    def recover(self, episode: int, spans: list[Span]) -> bool:
        """Return whether the run can continue."""
        start, problem = self._history.now, self.wait()
        # A failed `resume` or a restore of the DCS has left the cluster in maintenance mode until the recovery.
        if self._resumed_at > start and (causes := [span.start for span in spans if span.action in ('pause', 'restore-dcs')]):
            self._history.spans.append(Span('pause', 'repair', episode, min(causes), self._resumed_at))
        repaired: list[Node | None] = []
        while problem and problem.node not in repaired:
            self._system.report(
                'no-recovery',
                f'{self._history.now - start:.0f} s after the last step, {problem.text}{_last_error(problem.node)}',
                problem.node or self._system.leader_at(math.inf),
                excuse=self._excuse(problem, spans),
            )
            if not self._repair(problem, episode):
                return False
            repaired.append(problem.node)
            problem = self.wait(self._timeout / 2, repaired)
        return not problem

    def _is_standby_leader(self, node: Node) -> bool:
        standby = self._system.standby
        return standby is not None and standby.read_text('leader') == node.name

    def _has_diverged(self, node: Node) -> bool:
        """Whether the member has WAL that the primary's timeline lacks. WAL from a recovery after its crash does not count."""
        primary = self._cluster.primary
        if not primary or node.is_streaming or not (rows := primary.query(TIMELINE_HISTORY)):
            return False
        ((timeline, history),) = rows
        return all(wal.has_diverged(int(timeline, 16), history) for wal in (node.wal_at_crash, node.read_wal()) if wal)

    def _excuse_for_divergence(self, node: Node, spans: list[Span]) -> str:
        setup = self._cluster.setup
        is_asynchronous = not setup.is_synchronous or any(span.action == 'failover' for span in spans)
        if not setup.uses_rewind and not all(is_harmless(span) or span.action in PLANNED for span in spans):
            excuse = 'it has diverged, and use_pg_rewind is off'
        elif is_asynchronous and any(span.action == 'fill-disk' and span.affects(node.name) for span in spans):
            excuse = 'it has diverged, and its disk was too full to save the diverged WAL'
        else:
            return ''
        return excuse if self._has_diverged(node) else ''

    def _excuse(self, problem: Problem, spans: list[Span]) -> str:
        if problem.node and (excuse := self._excuse_for_divergence(problem.node, spans)):
            return excuse
        # Like Patroni, the agent does not remove a running standby leader's data without a request (HA-230).
        if problem.node and (not self._cluster.setup.removes_data_directory or self._is_standby_leader(problem.node)):
            return excuse_for_rebuild(problem.node.name, self._history.now, self._history, spans)
        leader = self._history.leader_at(math.inf)
        for loss in [span for span in spans if problem.needs_leader and span.action == 'lose-disk' and span.target == leader]:
            earlier = [span for span in spans if span.start < loss.start]
            if any(not is_harmless(span) or span.action == 'bulk-write' for span in earlier):
                return 'the primary lost its disk when no other member was known to have its commits'
        return ''

    def _repair(self, problem: Problem, episode: int) -> bool:
        """Force a failover or rebuild a replica. Return whether either applies."""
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
        standby = self._system.standby
        (standby if standby and target in standby.nodes else self._cluster).control([*command, target.name, '--force'])
        span.end = self._history.now
        self._history.spans.append(span)
        return True

    def _problem(self, since: float) -> Problem | None:
        if (self._cluster.read_key('config') or {}).get('pause'):
            self._cluster.control(['resume', SCOPE])
            self._resumed_at = self._history.now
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
        for (name,) in primary.query('SELECT gid FROM pg_prepared_xacts') or []:
            primary.query(f"COMMIT PREPARED '{name}'", 3)
            return Problem(f'{primary.name} does not commit a prepared transaction')
        if stopped := [node for node in self._system.nodes if node is not primary and not node.is_streaming]:
            # The other members of a standby cluster cannot recover before its leader.
            first = next(filter(self._is_standby_leader, stopped), stopped[0])
            return Problem(f'{first.name} is not streaming', first)
        if not self._history.has_committed_since(max(since, self._history.now - 5)):
            return Problem(f'{primary.name} acknowledges no commits')
        return self._replication_problem(primary)

    def _replication_problem(self, primary: Node) -> Problem | None:
        if primary.request('primary')[0] != 200:
            return Problem(f'the health check does not report {primary.name} as the primary', primary)
        if (primary.data / 'standby.signal').exists():
            return Problem(f'the primary {primary.name} has standby.signal', primary)
        if (standby := self._system.standby) and not any(node.request('standby-leader')[0] == 200 for node in standby.nodes):
            return Problem('the standby cluster has no leader')
        if self._cluster.setup.is_synchronous and self._cluster.replicas:
            if not primary.query("SELECT FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')"):
                return Problem(f'{primary.name} has no synchronous standby')
            if self._cluster.etcd.hosts and not self._cluster.synchronous_standbys():
                return Problem('/sync lists no standby')
        # Rows with higher IDs might still be in transit.
        fence = min((write.id for write in self._history.writes[-1:]), default=0)
        checksum = f'SELECT count(*), sum(hashint8(id)) FROM (TABLE {ROWS} UNION ALL TABLE {LOCAL_ROWS}) ids WHERE id <= {fence}'
        for node in [node for node in self._system.nodes if node is not primary]:
            for _ in range(4 + 4 * (node.apply_delay + 2 * self._cluster.setup.slowness.lag)):
                if (expected := primary.query(checksum)) and node.query(checksum) == expected:
                    break
                time.sleep(0.3)
            else:
                return Problem(f'the data of {node.name} differs from that of {primary.name}', node)
        return None
