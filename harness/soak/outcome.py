"""The result of a run, as saved in its directory."""

from __future__ import annotations

import json
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path

from lab import Failed

from .decoding import decode
from .history import Finding, Span

PASSED, INCOMPLETE, FAILED, HARNESS_ERROR = 'passed', 'incomplete', 'FAILED', 'HARNESS ERROR'


@dataclass
class EpisodeFigures:
    """`safeguards` has the seconds of `downtime` that each safeguard accounts for."""

    seconds: float
    downtime: float
    commits: int
    safeguards: dict[str, float] = field(default_factory=dict)
    wildcard_seconds: float = 0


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

    @property
    def failures(self) -> list[Finding]:
        return [finding for finding in self.findings if finding.is_failure]

    @property
    def verdict(self) -> str:
        """After an error of the harness, the findings are not reliable."""
        return HARNESS_ERROR if self.errors else FAILED if self.failures else INCOMPLETE if self.has_stopped_early else PASSED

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
