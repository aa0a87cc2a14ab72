"""Without a fault, writes must not stop for long."""

from .base import Checker, Period

# None of these actions is a reason for an outage.
HARMLESS = {
    'switchover',
    'restart',
    'reload',
    'edit-config',
    'backup',
    'back-up-dcs',
    'why',
    'long-query',
    'long-transaction',
    'bulk-write',
}
LONGEST_OUTAGE = 20


class Availability(Checker):
    def check(self, period: Period) -> None:
        for start, end in self.history.gaps(period.start, period.end, LONGEST_OUTAGE):
            causes = {span.action for span in period.spans if span.overlaps(start - self.setup.ttl, end)}
            if causes <= HARMLESS:
                self.system.report(
                    'needless-outage',
                    f'no commit was acknowledged for {end - start:.0f} s during {", ".join(sorted(causes)) or "no action"}',
                    *self.system.leaders(period.start),
                    time=start,
                )
