"""The result of a run, as saved in its directory."""

from __future__ import annotations

import json
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path

from lab import Failed

from .decoding import decode
from .history import OVERLOAD, Finding, Span

PASSED, SKIPPED, INCOMPLETE, FAILED, HARNESS_ERROR = 'passed', 'skipped', 'incomplete', 'FAILED', 'HARNESS ERROR'


@dataclass
class EpisodeFigures:
    """`safeguards` has the seconds of `downtime` that each safeguard accounts for.

    `has_long_pause` is true if a host was paused for longer than `sealed_failover_silence`.
    """

    seconds: float
    downtime: float
    commits: int
    safeguards: dict[str, float] = field(default_factory=dict)
    wildcard_seconds: float = 0
    kills: int = 0
    leader_changes: int = 0
    has_long_pause: bool = False


@dataclass
class Outcome:
    """`started_at` is the Unix time of second 0. `longest_delay` is the longest time for which the harness got no CPU."""

    seed: int
    setup: str
    is_mixed: bool = False
    has_stopped_early: bool = False
    started_at: float = field(default_factory=time.time)
    seconds: float = 0
    longest_delay: float = 0
    episodes: list[EpisodeFigures] = field(default_factory=list)
    spans: list[Span] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    is_overloaded: bool = False

    @property
    def skipped_episodes(self) -> set[int]:
        """The episodes whose resource limit could not be applied."""
        return {span.episode for span in self.spans if span.category == OVERLOAD and not span.has_run}

    @property
    def failures(self) -> list[Finding]:
        """The findings of a skipped episode are not reliable, because the kernel might have killed a process."""
        return [finding for finding in self.findings if finding.is_failure and finding.episode not in self.skipped_episodes]

    @property
    def verdict(self) -> str:
        """After an error of the harness, the findings are not reliable."""
        if self.errors or self.failures:
            return HARNESS_ERROR if self.errors else FAILED
        return INCOMPLETE if self.has_stopped_early else SKIPPED if self.skipped_episodes else PASSED

    def save(self, directory: Path) -> None:
        (directory / 'outcome.json').write_text(json.dumps(asdict(self), indent=1, ensure_ascii=False) + '\n')

    @staticmethod
    def load(directory: Path) -> Outcome:
        try:
            outcome: Outcome = decode(Outcome, json.loads((directory / 'outcome.json').read_text()), 'outcome')
        except (OSError, ValueError) as error:
            raise Failed(f'could not read the outcome in "{directory}": {error}') from error
        return outcome

    @staticmethod
    def load_all(results: Path) -> list[Outcome]:
        return [Outcome.load(file.parent) for file in sorted(results.glob('*/outcome.json'))]
