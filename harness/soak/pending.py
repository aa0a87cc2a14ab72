"""Bugs that the soak test finds and that an open issue already describes.

A finding that matches an entry is reported, but does not fail the run. The fix of a bug removes its entry, and the list must
be empty for version 1.0. Fix a new bug instead of adding it here.
"""

import re
from typing import NamedTuple

from .history import Finding


class Pending(NamedTuple):
    """`pattern` matches the finding's text."""

    issue: int
    description: str
    pattern: str


PENDING = [
    Pending(54, 'A long query on the candidate blocks its promotion', '^needless-outage: .*long-query.*switchover'),
    Pending(55, 'A missing or invalidated permanent logical slot is replaced silently', '^consumer-gap: .* without the slot'),
    Pending(
        55,
        '"No action needed" does not require evidence that writes reach the replicas',
        '^false-reassurance: .* received no WAL',
    ),
]


def issue_of(finding: Finding) -> int:
    """Return the issue that describes the finding, or 0."""
    return next((entry.issue for entry in PENDING if re.search(entry.pattern, str(finding))), 0)
