"""Two servers must never accept writes at the same time."""

from collections.abc import Iterator
from itertools import permutations
from typing import NamedTuple

from ..history import History, Span, Term, Write
from .base import Checker, Period

# A host that resumes can accept writes for this many seconds, until its fencer is scheduled (docs/split-brain.md).
RESUME_TOLERANCE = 2.0


class Overlap(NamedTuple):
    """`writes` were sent to the older primary after the newer one had acknowledged its first commit."""

    older: Term
    newer: Term
    writes: list[Write]


def overlaps(history: History, since: float) -> Iterator[Overlap]:
    terms = history.terms()
    for older, newer in permutations(terms, 2):
        if older.member != newer.member and terms[older][0] < terms[newer][0] < terms[older][1] and terms[newer][1] > since:
            writes = [write for write in history.writes if write.term == older and write.sent > max(terms[newer][0], since)]
            if writes:
                yield Overlap(older, newer, writes)


class SplitBrain(Checker):
    def check(self, period: Period) -> None:
        for older, newer, writes in overlaps(self.history, period.start):
            first, last = min(write.sent for write in writes), max(write.sent for write in writes)
            self.system.report(
                'split-brain',
                f'{older.member} accepted {len(writes)} writes within {last - first:.1f} s after {newer.member} '
                'had become the primary',
                self.system.node(older.member),
                excuse=self._excuse(period, older, newer, writes),
                time=first,
            )

    def _excuse(self, period: Period, older: Term, newer: Term, writes: list[Write]) -> str:
        freezes = [span for span in period.spans if span.action == 'freeze-node' and span.target == older.member]
        if all(any(span.start - 1 < write.sent < span.end + RESUME_TOLERANCE for span in freezes) for write in writes):
            return 'a frozen host resumed before its fencer was scheduled'
        (promoted, last_commit), timeout = self.history.terms()[newer], self.setup.failover_timeout

        def led_to_promotion(span: Span) -> bool:
            return span.start < promoted < span.end + timeout

        # One primary must stop when the older one's agent is running again and the cluster has left maintenance mode.
        obstacles = [span.end for span in period.spans if span.action in ('pause', 'restore-dcs') or span.affects(older.member)]
        if min(last_commit, max(write.sent for write in writes)) > max(obstacles, default=0) + timeout:
            return ''
        failovers = [span for span in period.steps('failover') if span.is_disruptive and span.target == newer.member]
        if any(
            led_to_promotion(one) and pause.overlaps(one.start, one.end) for one in failovers for pause in period.steps('pause')
        ):
            return 'the operator promoted a member in maintenance mode'
        if not self.system.node(newer.member).is_tested and any(map(led_to_promotion, period.steps('pause', 'restore-dcs'))):
            return f'{newer.member} runs another program, and took a lock that was lost in maintenance mode or a DCS restore'
        return ''
