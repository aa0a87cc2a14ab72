"""Acknowledged commits must survive, and must reach the logical consumer."""

from collections import defaultdict

from lab.wait import poll

from ..cluster_setup import Setup
from ..history import LOCAL_ROWS, ROWS, SEALED_FAILOVER, Span, Term, Write
from ..node import Node
from ..safeguards import ASYNCHRONOUS_LOSS, SEALED_LOSS
from ..system import System
from ..tolerance import DCS_FAULTS, NODE_FAILURES, is_harmless
from .base import Checker, Period

# In a healthy cluster, a commit reaches every replica within this many seconds.
REPLICATION_TIME = 5


def _is_forced(failover: Span, write: Write, survivor: Write, period: Period, timeout: float) -> bool:
    """Whether this command replaced the primary that acknowledged `write`."""
    takeovers = [(event.time, event.member) for event in period.promotions] + [(survivor.acknowledged, survivor.term.member)]
    term_start = max((time for time, member in takeovers if member == write.term.member and time < write.sent), default=0)
    since, until = max(failover.start, term_start), min(failover.end + timeout, survivor.acknowledged)
    return failover.is_disruptive and any(
        member == failover.target != write.term.member and since < time <= until for time, member in takeovers
    )


def _writer_failures(write: Write, survivor: Write, period: Period, timeout: float) -> list[Span]:
    """Return the steps that kept the member that acknowledged `write` from passing it on or from being elected."""
    writer = write.term.member
    recent = [span for span in period.spans if span.action != 'failover' and span.overlaps(write.sent - timeout, survivor.sent)]
    failures = [span for span in recent if span.is_disruptive and (span.affects(writer) or span.action in DCS_FAULTS)]
    # A member that stops cleanly hands its commits over, unless the member that would receive them is down too.
    absences = [span for span in recent if span.is_disruptive or span.action in ('stop-agent', 'reinit')]
    if any(span.target and span.target != writer for span in absences):
        failures += [span for span in absences if span.target == writer]
    return failures


def excuse_for_loss(write: Write, survivor: Write | None, period: Period, setup: Setup) -> str:
    """Return why the manual allows the loss of a commit, or an empty string.

    `survivor` is the first commit of a later primary that was not lost.
    """
    if any(span.start < write.acknowledged < span.discards_until for span in period.steps('restore')):
        return 'the operator restored an earlier state'
    delays = [span for span in period.spans if not is_harmless(span) or span.action in ('bulk-write', 'long-query')]
    if not survivor or not any(span.start - REPLICATION_TIME < write.acknowledged for span in delays):
        return ''
    timeout = setup.failover_timeout
    if any(_is_forced(span, write, survivor, period, timeout) for span in period.steps('failover')):
        return 'the operator forced a failover'
    failures = _writer_failures(write, survivor, period, timeout)
    # A member keeps its own commits through a crash, unless another member was promoted in between.
    is_replaced = survivor.term.member != write.term.member or any(
        event.member != write.term.member and write.sent < event.time < survivor.sent for event in period.promotions
    )
    if not is_replaced:
        failures = [span for span in failures if span.action in ('lose-disk', 'reinit')]
    if failures and (write.table == LOCAL_ROWS or not setup.is_synchronous):
        return ASYNCHRONOUS_LOSS
    restores = [span for span in failures if span.action == 'restore-dcs']
    if any(
        span.affects(write.term.member) and span.overlaps(one.start, one.end + timeout) for span in failures for one in restores
    ):
        return 'its primary failed during a restore of the DCS'
    return ''


def has_writer_decided(write: Write, survivor: Write | None, period: Period) -> bool:
    """Whether the primary that acknowledged a lost commit had a part in the loss.

    It had none if a named standby had confirmed the commit, and the primary's node was down during the election.
    """
    is_confirmed = write.table == ROWS and '*' not in (write.standby_names or '*')
    return not (survivor and is_confirmed) or not any(
        span.action in NODE_FAILURES and span.target == write.term.member and span.overlaps(write.sent, survivor.sent)
        for span in period.spans
    )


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
        # Commits can also be lost in an episode after which a replica has not recovered.
        writable = (node for node in self.cluster.nodes if node.query('SELECT 1 WHERE NOT pg_is_in_recovery()'))
        primary = period.primary or next(writable, None)
        if not primary:
            return
        acknowledged = list(self.history.writes)
        stored = stored_ids(primary, (ROWS, LOCAL_ROWS))
        groups: dict[tuple[Term, tuple[str, ...], str, str], list[Write]] = defaultdict(list)
        for index, write in enumerate(acknowledged):
            if write.id not in stored and write.id not in self._lost:
                self._lost.add(write.id)
                survivor = next(
                    (later for later in acknowledged[index:] if later.term != write.term and later.id in stored), None
                )
                excuse = excuse_for_loss(write, survivor, period, self.setup)
                if survivor and excuse == ASYNCHRONOUS_LOSS and self._is_sealed(write, survivor):
                    excuse = SEALED_LOSS
                deciders = [survivor or write, *([write] if has_writer_decided(write, survivor, period) else [])]
                groups[write.term, tuple(one.term.member for one in deciders), write.table, excuse].append(write)
        for (term, members, table, excuse), writes in groups.items():
            self.system.report(
                'lost-commits' if table == ROWS else 'lost-local-commits',
                f'{len(writes)} commits that {term.member} acknowledged on timeline {term.timeline} are missing, '
                f'from row {writes[0].id} on',
                *map(self.system.node, members),
                excuse=excuse,
                count=len(writes),
                time=writes[0].acknowledged,
            )

    def _is_sealed(self, write: Write, survivor: Write) -> bool:
        # A log line can be recorded slightly after the commit that follows it.
        return bool(self.history.events_between(write.sent, survivor.acknowledged + 1, SEALED_FAILOVER))


class StrictMode(Checker):
    """In strict mode, no commit is acknowledged without a standby, even if no failure reveals that."""

    def check(self, period: Period) -> None:
        writes = [write for write in self.history.writes_between(period.start, period.end, ROWS) if write.standby_names == '']
        if self.setup.is_strict and writes:
            member = writes[0].term.member
            self.system.report(
                'asynchronous-commits',
                f'{member} acknowledged {len(writes)} commits in strict mode while synchronous_standby_names was empty',
                self.system.node(member),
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
            is_replaced = any(span.has_replaced_data for span in period.spans) or period.includes('site-switchover')
            had_no_copy = bool(self.history.events_between(since, period.end, event))
            # A slot can lack WAL only if it is a copy, which takes a promotion.
            return (consumer.has_lost_slot and bool(period.promotions)) or (consumer.lacks_slot and (is_replaced or had_no_copy))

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
            operations = period.steps('restore', 'upgrade', 'site-switchover')
            without_slot = self.history.events_between(since, period.end, 'promoted without the slot')
            cause = (
                f'after the {operations[0].action}'
                if operations
                else 'after the promotion of a replica without the slot'
                if without_slot
                else 'although the replicas had the slot'
            )
            successors = [event.member for event in period.promotions if event.time > missed[0].sent]
            self.system.report(
                'consumer-gap',
                f'the consumer missed {len(missed)} commits from row {missed[0].id} on without an error {cause}',
                *map(self.system.node, successors or [period.primary.name]),
                count=len(missed),
                time=missed[0].acknowledged,
            )
