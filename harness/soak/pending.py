"""Bugs that the soak test finds and that an open issue already describes.

A finding that matches an entry is reported, but does not fail the run. The fix of a bug removes its entry, and the list must
be empty for version 1.0. Fix a new bug instead of adding it here.
"""

import re
from collections.abc import Callable, Sequence
from typing import NamedTuple

from .history import Finding, Span


class Pending(NamedTuple):
    """`pattern` matches the finding's text. `applies` gets the finding and the steps that have run."""

    issue: int
    description: str
    pattern: str
    applies: Callable[[Finding, Sequence[Span]], bool] = lambda *_: True


def _restores_dcs_from_during_restore(finding: Finding, spans: Sequence[Span]) -> bool:
    backups = [span for span in spans if span.action == 'back-up-dcs']
    return any(span.action == 'restore-dcs' and span.episode == finding.episode for span in spans) and any(
        span.action == 'restore' and span.overlaps(backup.start, backup.end) for span in spans for backup in backups
    )


PENDING = [
    Pending(52, 'A restore of the DCS revives an ended restore', '^(lost-|no-recovery)', _restores_dcs_from_during_restore),
    Pending(53, 'A restore re-creates permanent logical slots silently', '^consumer-gap: .* after a restore'),
    Pending(54, 'A long query on the candidate blocks its promotion', '^needless-outage: .*long-query.*switchover'),
    Pending(55, 'A missing or invalidated permanent logical slot is replaced silently', '^consumer-gap: .* without the slot'),
    Pending(
        55,
        '"No action needed" does not require evidence that writes reach the replicas',
        '^false-reassurance: .* received no WAL',
    ),
]


def issue_of(finding: Finding, spans: Sequence[Span]) -> int:
    """Return the issue that describes the finding, or 0."""
    return next((entry.issue for entry in PENDING if re.search(entry.pattern, str(finding)) and entry.applies(finding, spans)), 0)
