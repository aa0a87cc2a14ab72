"""Finds the episodes in which the build under test did worse than Patroni."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from .history import SEALED_FAILOVER
from .outcome import Outcome
from .safeguards import FENCER, SEALED_LOSS, STRICT_PLACEHOLDER

SPLIT_BRAIN, LOSS, LOCAL_LOSS, OPERATOR, DOWNTIME = 'split-brain', 'lost commits', 'lost local commits', 'operator', 'downtime'
CONSUMER, KILLS, LEADER_CHANGES = 'logical consumer', 'kills', 'leader changes'
LONG_PAUSE = 'a pause longer than sealed_failover_silence'
# The findings that count as each kind of difference, whether or not the manual allows them.
FINDINGS = {
    SPLIT_BRAIN: ('split-brain',),
    LOSS: ('lost-commits',),
    LOCAL_LOSS: ('lost-local-commits',),
    OPERATOR: ('no-recovery', 'failed-promotion'),
    CONSUMER: ('consumer-stopped', 'consumer-gap'),
}
# Downtime is clearly longer if it exceeds Patroni's by the longest loop_wait of any setup, and by a quarter.
MARGIN_SECONDS, MARGIN_FACTOR = 10, 1.25
# The number of lost commits depends on the moment of the failure, so only a multiple of Patroni's counts as worse.
COUNT_FACTOR = 2


class Difference(NamedTuple):
    seed: int
    episode: int
    kind: str
    detail: str
    explanation: str = ''

    def __str__(self) -> str:
        return f'Seed {self.seed}, episode {self.episode}: {self.kind}: {self.detail} ({self.explanation or "UNEXPLAINED"})'


def _count(outcome: Outcome, episode: int, *kinds: str) -> int:
    return sum(finding.count for finding in outcome.findings if finding.episode == episode and finding.kind in kinds)


def _is_clearly_longer(downtime: float, reference: float) -> bool:
    return downtime > max(reference + MARGIN_SECONDS, reference * MARGIN_FACTOR)


def _accepted_downtime(tested: Outcome, patroni: Outcome, episode: int) -> dict[str, float]:
    """Return the seconds for which each safeguard is justified. Most are only if Patroni has done the harm that they prevent."""
    seconds = dict(tested.episodes[episode - 1].safeguards)
    if not any(
        _count(patroni, episode, *FINDINGS[kind]) > _count(tested, episode, *FINDINGS[kind])
        for kind in (SPLIT_BRAIN, LOSS, LOCAL_LOSS)
    ):
        seconds = {FENCER: seconds.get(FENCER, 0)}
    seconds[STRICT_PLACEHOLDER] = patroni.episodes[episode - 1].wildcard_seconds
    return {name: duration for name, duration in seconds.items() if duration}


def find_differences(tested: Outcome, patroni: Outcome) -> Iterator[Difference]:
    """Compare two runs of one plan, in the episodes that both have reached. Each kind of harm is compared on its own."""
    for episode, (figures, reference) in enumerate(zip(tested.episodes, patroni.episodes), 1):
        if episode in tested.skipped_episodes | patroni.skipped_episodes:
            continue
        for kind, count, others in (
            (KILLS, figures.kills, reference.kills),
            (LEADER_CHANGES, figures.leader_changes, reference.leader_changes),
        ):
            if tested.is_overloaded and count > others:
                explanation = LONG_PAUSE if figures.has_long_pause else ''
                yield Difference(tested.seed, episode, kind, f'{count} against {others or "none"}', explanation)
        for kind, names in FINDINGS.items():
            count, others = _count(tested, episode, *names), _count(patroni, episode, *names)
            if count > others * COUNT_FACTOR:
                excuses = {one.excuse for one in tested.findings if one.episode == episode and one.kind in names}
                is_sealed = kind == LOCAL_LOSS and excuses == {SEALED_LOSS}
                explanation = f'safeguard {SEALED_FAILOVER}' if is_sealed else ''
                yield Difference(tested.seed, episode, kind, f'{count} against {others or "none"}', explanation)
        if _is_clearly_longer(figures.downtime, reference.downtime):
            accepted = _accepted_downtime(tested, patroni, episode)
            is_justified = not _is_clearly_longer(figures.downtime - sum(accepted.values()), reference.downtime)
            detail = f'{figures.downtime:.0f} s against {reference.downtime:.0f} s'
            yield Difference(tested.seed, episode, DOWNTIME, detail, f'safeguard {", ".join(accepted)}' if is_justified else '')
