"""The record of a run, from which the checkers and the reports work. All times are seconds since the start of the run."""

from __future__ import annotations

import time
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple

# Commits to ROWS use the cluster's replication mode. Commits to LOCAL_ROWS use synchronous_commit=local.
ROWS, LOCAL_ROWS = 'rows', 'local_rows'
# A shorter interval between two commits is not counted as write downtime.
MINIMUM_GAP = 1.0
# The events and messages that checkers evaluate.
PROMOTION, BASE_BACKUP, DELTA_RESTORE, REWIND = 'promotion request', 'base backup', 'delta restore', 'rewind'
MISSING_WAL, EARLY_REPLAY = 'missing WAL', 'early replay'
READ_ONLY_PRIMARY = 'passed /primary in recovery'
# The member has been promoted to a timeline ID that another member had already used.
DUPLICATE_TIMELINE = 'duplicate timeline'
SEALED_FAILOVER = 'sealed-failover'
# The member's server is running, but cannot follow the leader's timeline without a rewind.
DIVERGED = 'diverged'
SHUTDOWN, SERVER_START = 'shutdown request', 'server start'
# The category of the actions that apply a resource limit.
OVERLOAD = 'overload'


class Term(NamedTuple):
    """A period in which one server is a primary without interruption."""

    member: str
    timeline: int
    postmaster_start: str


class Write(NamedTuple):
    """An acknowledged commit. `standby_names` is the session's synchronous_standby_names, or None if it is unknown."""

    table: str
    id: int
    sent: float
    acknowledged: float
    term: Term
    standby_names: str | None


class Event(NamedTuple):
    """A log line or a change of a server's state."""

    time: float
    member: str
    name: str


@dataclass
class Span:
    """One execution of an action.

    `is_disruptive` marks a failure that is allowed to cause a failover. `has_run` is false if the action was skipped.
    `discards_until` is the time up to which a restore is allowed to discard commits. `has_upgraded` is true if a major upgrade
    might have committed. `peers` are the hosts on the other side of a partition.
    """

    action: str
    category: str
    episode: int
    start: float
    end: float = 0
    target: str = ''
    outcome: str = ''
    is_disruptive: bool = False
    has_run: bool = True
    discards_until: float = 0
    peers: list[str] = field(default_factory=list)
    has_upgraded: bool = False

    @property
    def has_replaced_data(self) -> bool:
        return self.has_upgraded or bool(self.discards_until)

    def affects(self, host: str) -> bool:
        return host in self.target.split(', ') or host in self.peers

    def overlaps(self, start: float, end: float) -> bool:
        return self.start < end and start < self.end


@dataclass
class Finding:
    """A violation. `excuse` is set if the manual allows it."""

    kind: str
    time: float
    detail: str
    excuse: str = ''
    count: int = 1
    episode: int = 0

    @property
    def is_failure(self) -> bool:
        return not self.excuse

    def __str__(self) -> str:
        note = f' (allowed: {self.excuse})' if self.excuse else ''
        return f'{self.kind}: {self.detail}{note}'


@dataclass
class History:
    """Threads only append to the lists. `messages` are log lines that can repeat, and so do not trigger steps."""

    writes: list[Write] = field(default_factory=list)
    events: list[Event] = field(default_factory=list)
    spans: list[Span] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    messages: list[Event] = field(default_factory=list)
    origin: float = field(default_factory=time.monotonic)

    @property
    def now(self) -> float:
        return time.monotonic() - self.origin

    def record_event(self, member: str, name: str) -> None:
        self.events.append(Event(self.now, member, name))

    def has_event(self, member: str, name: str, since: float) -> bool:
        return any(event.member == member and event.name == name and event.time >= since for event in self.events)

    def writes_between(self, start: float, end: float, table: str | None = None) -> list[Write]:
        return [write for write in self.writes if start <= write.acknowledged <= end and table in (None, write.table)]

    def events_between(self, start: float, end: float, *names: str) -> list[Event]:
        """Return the events and messages with one of the names, in order."""
        return sorted(event for event in self.events + self.messages if event.name in names and start <= event.time <= end)

    def leader_at(self, moment: float) -> str:
        """Return the member that most recently accepted a write or began a promotion."""
        latest = max((write for write in self.writes if write.acknowledged <= moment), key=lambda write: write.sent)
        return ([latest.term.member] + [event.member for event in self.events_between(latest.sent, moment, PROMOTION)])[-1]

    def count_kills(self, start: float, end: float) -> int:
        """Return the number of members whose server was killed or shut down. A kill leaves only the next start in the log."""
        return len({event.member for event in self.events_between(start, end, SHUTDOWN, SERVER_START)})

    def count_leader_changes(self, start: float, end: float) -> int:
        leaders = [self.leader_at(start), *(event.member for event in self.events_between(start, end, PROMOTION))]
        return sum(before != after for before, after in pairwise(leaders))

    def has_committed_since(self, moment: float) -> bool:
        return any(write.table == ROWS and write.sent > moment for write in self.writes[-200:])

    def terms(self) -> dict[Term, tuple[float, float]]:
        """Return the first and the last time at which each term certainly accepted writes."""
        periods: dict[Term, tuple[float, float]] = {}
        for write in self.writes:
            first, last = periods.get(write.term, (write.acknowledged, write.sent))
            periods[write.term] = min(first, write.acknowledged), max(last, write.sent)
        return periods

    def gaps(self, start: float, end: float, minimum: float = MINIMUM_GAP) -> list[tuple[float, float]]:
        """Return the intervals without an acknowledged commit to ROWS."""
        times = [start, *sorted(write.acknowledged for write in self.writes_between(start, end, ROWS)), end]
        return [(before, after) for before, after in pairwise(times) if after - before > minimum]
