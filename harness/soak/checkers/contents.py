"""Every member must have the primary's rows, in intact tables and indexes."""

import subprocess
from functools import partial

from lab.wait import poll

from ..history import EARLY_REPLAY
from ..node import Node
from ..sql import Rows
from ..system import System
from .base import Checker, Period

# The recovery compares the two tables that only grow.
TABLES = ('accounts', 'bulk', 'sentinels')
DIGESTS = ';'.join(f"SELECT '{table}', count(*), sum(hashtextextended(t::text, 0)) FROM {table} t" for table in TABLES)


class Contents(Checker):
    def check(self, period: Period) -> None:
        for event in self.history.events_between(period.start, period.end, EARLY_REPLAY)[:1]:
            detail = f'{event.member} replayed a commit before its delay had passed'
            self.system.report('early-replay', detail, self.system.node(event.member), time=event.time)
        if not period.primary:
            return
        with period.primary.session(120) as session:
            expected = session.query(f'BEGIN; LOCK {", ".join(TABLES)} IN SHARE MODE; {DIGESTS}')
            for node in self.system.nodes:
                if not poll(partial(self._has, node, expected), self.setup.failover_timeout, 0.5):
                    self.system.report('different-contents', f'{node.name} has {node.query(DIGESTS)} instead of {expected}', node)

    @staticmethod
    def _has(node: Node, digests: Rows) -> bool:
        return node.query(DIGESTS) == digests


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
