"""Every member must have the primary's rows, in intact tables and indexes."""

import subprocess
from collections.abc import Sequence
from functools import partial

from lab.wait import poll

from ..history import EARLY_REPLAY, LOCAL_ROWS, ROWS
from ..node import Node
from ..system import System
from .base import Checker, Period

# A lock on these tables does not stop the commits that measure downtime. The recovery compares the two tables that only grow.
EPISODE_TABLES = ('accounts', 'ledger', 'bulk', 'sentinels')
ALL_TABLES = (*EPISODE_TABLES, 'lookup', ROWS, LOCAL_ROWS)


class Contents(Checker):
    def check(self, period: Period) -> None:
        for event in self.history.events_between(period.start, period.end, EARLY_REPLAY)[:1]:
            detail = f'{event.member} replayed a commit before its delay had passed'
            self.system.report('early-replay', detail, self.system.node(event.member), time=event.time)
        if period.primary:
            _compare(self.system, period.primary, self.system.nodes, EPISODE_TABLES)


def _compare(system: System, primary: Node, nodes: Sequence[Node], tables: Sequence[str]) -> None:
    digests = ';'.join(f"SELECT '{table}', count(*), sum(hashtextextended(t::text, 0)) FROM {table} t" for table in tables)
    with primary.session(120) as session:
        (lsn,), *expected = session.query(
            f'BEGIN; LOCK {", ".join(tables)} IN SHARE MODE; SELECT pg_current_wal_insert_lsn(); {digests}'
        )

        def is_settled(node: Node) -> bool:
            """More time cannot correct the rows of a replica that has replayed all changes to the locked tables."""
            rows = node.query(f"SELECT pg_last_wal_replay_lsn() >= '{lsn}'; {digests}")
            return rows is not None and (rows[0] == ['t'] or rows[1:] == expected)

        for node in [node for node in nodes if node is not primary]:
            poll(partial(is_settled, node), system.cluster.setup.failover_timeout, 0.5)
            found = poll(partial(node.query, digests), 10, 0.5) or []
            if different := [row for row in expected if row not in found]:
                own = [row for row in found if row not in expected] or 'no readable rows'
                system.report('different-contents', f'{node.name} has {own} instead of {different}', node)


def check_rows(system: System, has_recovered: bool) -> None:
    """Compare all tables at the end of a run. If the cluster has not recovered, only a streaming replica can be up to date."""
    primaries = [node for node in system.cluster.nodes if node.is_primary]
    nodes = [node for node in system.nodes if has_recovered or node.is_streaming]
    if len(primaries) != 1 or not nodes:
        return
    try:
        _compare(system, primaries[0], nodes, ALL_TABLES)
    except OSError:
        # A commit that waits for a synchronous standby keeps its locks.
        if has_recovered:
            raise


def check_integrity(system: System) -> None:
    """Run pg_amcheck on every member. The workload keeps dropping the index of `lookup`, so that table is excluded."""
    for node in system.nodes:
        command = [f'{node.bin_dir}/pg_amcheck', f'--host={node.dir}', '--username=postgres', '--heapallindexed']
        # A conflict with recovery or a restart can cancel the check, but corruption persists.
        for _ in range(3):
            poll(partial(node.query, 'SELECT 1'), 60, 1)
            result = subprocess.run(
                [*command, '--exclude-table=lookup', 'postgres'],
                env=node.sandbox.minimal_environment,
                capture_output=True,
                text=True,
                timeout=300,
                check=False,
            )
            if not result.returncode:
                break
        else:
            system.report('corruption', f'pg_amcheck failed on {node.name}: {(result.stdout + result.stderr)[:400]}', node)
