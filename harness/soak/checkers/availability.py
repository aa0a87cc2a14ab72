"""While the active faults are ones that the setup tolerates, commits must resume within a bound."""

from itertools import pairwise

from ..history import DIVERGED, PROMOTION
from ..tolerance import PLANNED, PLANNED_DOWNTIME, Outage, is_harmless
from .base import Checker, Period


class Availability(Checker):
    def check(self, period: Period) -> None:
        for start, end in self.history.gaps(period.start, period.end, PLANNED_DOWNTIME):
            # The recovery has already judged an outage that needed an operator.
            if not any(finding.kind == 'no-recovery' and start < finding.time <= end for finding in self.history.findings):
                self._check_gap(period, start, end)

    def _check_gap(self, period: Period, start: float, end: float) -> None:
        """The bound begins again whenever a fault begins or ends."""
        spans = [span for span in period.spans if span.overlaps(start - self.setup.ttl, end)]
        faults = [span for span in spans if not is_harmless(span) and span.action not in PLANNED]
        changes = {time for span in faults for time in (span.start, span.end) if start < time < end}
        names = {node.name for node in self.cluster.nodes}
        members = [member for member in self.setup.all_members if member.name in names]
        for since, until in pairwise([start, *sorted(changes), end]):
            leaders = {self.history.leader_at(start)}
            leaders |= {event.member for event in self.history.events_between(start, until, PROMOTION)}
            outage = Outage(self.setup, members, leaders, spans, (since + until) / 2)
            if (bound := outage.bound) and until - since > bound:
                causes = ', '.join(f'{span.action} {span.target}'.strip() for span in outage.causes) or 'no action'
                diverged = {each.member for each in self.history.events_between(since + bound, until, DIVERGED)}
                blocking = diverged.intersection(outage.blocking_former_leaders(self.history.leader_at(since)))
                self.system.report(
                    'needless-outage',
                    f'no commit was acknowledged for {until - since:.0f} s instead of at most {bound:.0f} s after {causes}',
                    self.system.leader_at(until),
                    *map(self.system.node, sorted(blocking)),
                    time=since,
                )
                return
