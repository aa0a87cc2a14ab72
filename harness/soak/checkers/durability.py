"""Acknowledged commits must survive, and must reach the logical consumer."""

from collections import defaultdict

from lab.wait import poll

from ..cluster_setup import Setup
from ..history import LOCAL_ROWS, ROWS, Span, Term, Write
from ..node import Node
from ..system import System
from .base import Checker, Period


def _can_cause_loss(span: Span, write: Write, survivor: Write | None) -> bool:
    """A failure does not explain a loss if it began after the change of leader, or affected only the new leader."""
    if not span.is_disruptive or not survivor:
        return span.is_disruptive
    # A network fault also affects the members at the other end.
    is_local = span.action not in ('failover', 'partition', 'slow-link')
    return span.start < survivor.acknowledged and not (is_local and span.target == survivor.term.member != write.term.member)


def excuse_for_loss(write: Write, survivor: Write | None, period: Period, setup: Setup) -> str:
    """Return why the manual allows the loss of a commit, or an empty string.

    `survivor` is the first commit of a later primary that was not lost.
    """
    causes = {span.action for span in period.spans if _can_cause_loss(span, write, survivor)}
    if any(span.action == 'restore' and span.start < write.acknowledged < span.discards_until for span in period.spans):
        return 'the operator restored an earlier state'
    if 'failover' in causes:
        return 'the operator forced a failover'
    if (write.table == LOCAL_ROWS or not setup.is_synchronous) and causes:
        return 'an asynchronous commit before a failure'
    if period.includes('restore-dcs') and any(span.is_disruptive and span.action != 'restore-dcs' for span in period.spans):
        return 'a member failed during a restore of the DCS'
    return ''


def stored_ids(primary: Node, tables: tuple[str, ...]) -> set[int]:
    with primary.session(120) as session:
        ((ids,),) = session.query(
            f"SELECT string_agg(id::text, ',') FROM ({' UNION ALL '.join(f'TABLE {t}' for t in tables)}) ids"
        )
    return {int(row) for row in ids.split(',') if row}


class Durability(Checker):
    def __init__(self, system: System) -> None:
        super().__init__(system)
        self._lost: set[int] = set()

    def check(self, period: Period) -> None:
        if not period.primary:
            return
        acknowledged = list(self.history.writes)
        stored = stored_ids(period.primary, (ROWS, LOCAL_ROWS))
        groups: dict[tuple[Term, str, str], list[Write]] = defaultdict(list)
        for index, write in enumerate(acknowledged):
            if write.id not in stored and write.id not in self._lost:
                self._lost.add(write.id)
                survivor = next(
                    (later for later in acknowledged[index:] if later.term != write.term and later.id in stored), None
                )
                groups[write.term, write.table, excuse_for_loss(write, survivor, period, self.setup)].append(write)
        leaders = self.history.writers_between(period.start, period.end)
        for (term, table, excuse), writes in groups.items():
            self.system.report(
                'lost-commits' if table == ROWS else 'lost-local-commits',
                f'{len(writes)} commits that {term.member} acknowledged on timeline {term.timeline} are missing, '
                f'from row {writes[0].id} on',
                *map(self.cluster.node, leaders),
                excuse=excuse,
                count=len(writes),
                time=writes[0].acknowledged,
            )


class StrictMode(Checker):
    """In strict mode, no commit is acknowledged without a standby, even if no failure reveals that."""

    def check(self, period: Period) -> None:
        writes = [write for write in self.history.writes_between(period.start, period.end, ROWS) if write.standby_names == '']
        if self.setup.is_strict and writes:
            member = writes[0].term.member
            self.system.report(
                'asynchronous-commits',
                f'{member} acknowledged {len(writes)} commits in strict mode while synchronous_standby_names was empty',
                self.cluster.node(member),
                time=writes[0].sent,
            )


class LogicalDelivery(Checker):
    def __init__(self, system: System) -> None:
        super().__init__(system)
        self._checked_until = system.history.now

    def check(self, period: Period) -> None:
        consumer = self.system.consumer
        if not consumer or not period.primary:
            return
        since, self._checked_until = self._checked_until, period.end

        def has_expected_error() -> bool:
            event = 'promoted without the slot'
            had_no_copy = any(self.history.has_event(node.name, event, since) for node in self.cluster.nodes)
            return consumer.has_lost_slot or (consumer.lacks_slot and (period.includes('restore') or had_no_copy))

        poll(lambda: (consumer.read_at or 0) > period.end or has_expected_error(), 90, 0.5)
        if (consumer.read_at or 0) <= period.end:
            self.system.report(
                'consumer-stopped',
                f'the slot on {period.primary.name} cannot be read: {consumer.error}',
                period.primary,
                excuse='the consumer got an error' if has_expected_error() else '',
            )
            # An operator would resynchronize the consumer from a new slot.
            period.primary.query("SELECT pg_drop_replication_slot('consumer')")
            period.primary.query("SELECT pg_create_logical_replication_slot('consumer', 'test_decoding')")
            consumer.wait_until_ready()
            self._checked_until = self.history.now
            return
        unread = stored_ids(period.primary, (ROWS,)) - consumer.received
        if missed := [write for write in self.history.writes_between(since, period.end, ROWS) if write.id in unread]:
            leaders = self.history.writers_between(period.start, period.end)
            cause = (
                'after a restore'
                if period.includes('restore')
                else 'after the promotion of a replica without the slot'
                if any(self.history.has_event(name, 'promoted without the slot', since) for name in leaders)
                else 'although the replicas had the slot'
            )
            self.system.report(
                'consumer-gap',
                f'the consumer missed {len(missed)} commits from row {missed[0].id} on without an error {cause}',
                *map(self.cluster.node, leaders),
                count=len(missed),
                time=missed[0].acknowledged,
            )
