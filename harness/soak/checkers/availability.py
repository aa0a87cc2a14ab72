"""While the active faults are ones that the setup tolerates, commits must resume within a bound."""

from itertools import pairwise

from ..cluster_setup import MemberSetup
from ..history import DIVERGED, PROMOTION, READ_ONLY_PRIMARY, SEALED_FAILOVER
from ..node import Node
from ..tolerance import DCS_FAULTS, NODE_FAILURES, PLANNED, PLANNED_DOWNTIME, Outage, is_harmless
from .base import Checker, Period


class Availability(Checker):
    def check(self, period: Period) -> None:
        self._check_demoted_primaries(period)
        for start, end in self.history.gaps(period.start, period.end, min(PLANNED_DOWNTIME, self.setup.earliest_lock_expiry)):
            self._check_sealed_failover(period, start, end)
            # The recovery has already judged an outage that needed an operator.
            if not any(finding.kind == 'no-recovery' and start < finding.time <= end for finding in self.history.findings):
                self._check_gap(period, start, end)

    @property
    def _members(self) -> list[MemberSetup]:
        names = {node.name for node in self.cluster.nodes}
        return [member for member in self.setup.all_members if member.name in names]

    def _deciders(self, period: Period, moment: float) -> list[Node]:
        """Return the members whose program can excuse an outage. The others have to replace a leader whose node has failed."""
        leader = self.system.leader_at(moment)
        if not any(
            span.action in NODE_FAILURES and span.target == leader.name and span.start < moment <= span.end for span in period.spans
        ):
            return [leader]
        candidates = [node for node in self.cluster.nodes if node is not leader and 'nofailover' not in node.tags]
        return [] if any(node.is_tested for node in candidates) else candidates

    def _check_demoted_primaries(self, period: Period) -> None:
        """A leader passes /primary while it recovers from a crash, but not after it has stepped down for lack of the DCS."""
        for event in self.history.events_between(period.start, period.end, READ_ONLY_PRIMARY):
            causes = [span for span in period.spans if span.start < event.time and not is_harmless(span)]
            if causes and all(span.action in DCS_FAULTS | {'isolate-node'} and event.time < span.end for span in causes):
                detail = f'{event.member} passed /primary after it had restarted as a replica'
                self.system.report('read-only-primary', detail, self.system.node(event.member), time=event.time)

    def _check_sealed_failover(self, period: Period, start: float, end: float) -> None:
        """A sealed failover takes place before the leader lock can expire."""
        expiry, leader = start + self.setup.earliest_lock_expiry, self.history.leader_at(start)
        spans = [span for span in period.spans if span.overlaps(start - self.setup.ttl, end)]
        if (
            end > expiry
            and Outage(self.setup, self._members, {leader}, spans, expiry).requires_sealed_failover(leader)
            and not self.history.events_between(start, expiry, SEALED_FAILOVER, PROMOTION)
        ):
            self.system.report(
                'no-sealed-failover',
                f'no member took over within {expiry - start:.0f} s after the node of {leader} had failed',
                *self._deciders(period, expiry),
                time=start,
            )

    def _check_gap(self, period: Period, start: float, end: float) -> None:
        """The bound begins again whenever a fault begins or ends."""
        spans = [span for span in period.spans if span.overlaps(start - self.setup.ttl, end)]
        faults = [span for span in spans if not is_harmless(span) and span.action not in PLANNED]
        changes = {time for span in faults for time in (span.start, span.end) if start < time < end}
        for since, until in pairwise([start, *sorted(changes), end]):
            leaders = {self.history.leader_at(start)}
            leaders |= {event.member for event in self.history.events_between(start, until, PROMOTION)}
            outage = Outage(self.setup, self._members, leaders, spans, (since + until) / 2)
            if (bound := outage.bound) and until - since > bound:
                causes = ', '.join(f'{span.action} {span.target}'.strip() for span in outage.causes) or 'no action'
                diverged = {each.member for each in self.history.events_between(since + bound, until, DIVERGED)}
                blocking = diverged.intersection(outage.blocking_former_leaders(self.history.leader_at(since)))
                self.system.report(
                    'needless-outage',
                    f'no commit was acknowledged for {until - since:.0f} s instead of at most {bound:.0f} s after {causes}',
                    *self._deciders(period, until),
                    *map(self.system.node, sorted(blocking)),
                    time=since,
                )
                return
