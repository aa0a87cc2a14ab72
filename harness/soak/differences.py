"""Finds the episodes in which the build under test did worse than Patroni."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from .history import SEALED_FAILOVER
from .outcome import Outcome
from .safeguards import ASYNCHRONOUS_LOSS, CLONE_PRECHECK, SEALED_LOSS, STRICT_PLACEHOLDER

SPLIT_BRAIN, LOSS, LOCAL_LOSS, OPERATOR, DOWNTIME = 'split-brain', 'lost commits', 'lost local commits', 'operator', 'downtime'
# The findings that count as each kind of difference, whether or not the manual allows them.
FINDINGS = {
    SPLIT_BRAIN: ('split-brain',),
    LOSS: ('lost-commits',),
    LOCAL_LOSS: ('lost-local-commits',),
    OPERATOR: ('no-recovery', 'failed-promotion', 'consumer-stopped'),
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


def _harm(tested: Outcome, patroni: Outcome, episode: int, kind: str) -> str:
    """Return the harm of which Patroni's run has done more, if it outweighs a difference of this kind."""
    harms = {'split-brain': 'had split-brain', 'lost-commits': 'lost commits'}
    if kind in (OPERATOR, DOWNTIME):
        harms['lost-local-commits'] = 'lost local commits'
    if kind == OPERATOR and not _count(tested, episode, 'no-recovery', 'failed-promotion'):
        harms['consumer-gap'] = 'let the consumer skip commits'
    worse = (text for name, text in harms.items() if _count(patroni, episode, name) > _count(tested, episode, name))
    return next((f'Patroni {text}' for text in worse), '')


def _has_kept_failover_candidate(tested: Outcome, patroni: Outcome, episode: int) -> bool:
    """Whether the build refused a reinitialization that Patroni accepted, and Patroni had clearly more downtime."""

    def has_reinit(outcome: Outcome, text: str) -> bool:
        return any(span.episode == episode and span.action == 'reinit' and text in span.outcome for span in outcome.spans)

    return (
        has_reinit(tested, 'not removing the data directory')
        and has_reinit(patroni, 'Success')
        and _is_clearly_longer(patroni.episodes[episode - 1].downtime, tested.episodes[episode - 1].downtime)
    )


def find_differences(tested: Outcome, patroni: Outcome) -> Iterator[Difference]:
    """Compare two runs of one plan, in the episodes that both have reached."""
    for episode, (figures, reference) in enumerate(zip(tested.episodes, patroni.episodes), 1):
        for kind, names in FINDINGS.items():
            count, others = _count(tested, episode, *names), _count(patroni, episode, *names)
            if count > others * COUNT_FACTOR:
                explanation = _harm(tested, patroni, episode, kind)
                excuses = {one.excuse for one in tested.findings if one.episode == episode and one.kind in names}
                if excuses == {SEALED_LOSS}:
                    explanation = explanation or f'safeguard {SEALED_FAILOVER}'
                if excuses == {ASYNCHRONOUS_LOSS} and not others and _has_kept_failover_candidate(tested, patroni, episode):
                    explanation = explanation or f'safeguard {CLONE_PRECHECK}'
                yield Difference(tested.seed, episode, kind, f'{count} against {others or "none"}', explanation)
        if _is_clearly_longer(figures.downtime, reference.downtime):
            explanation = _harm(tested, patroni, episode, DOWNTIME)
            safeguards = figures.safeguards | (
                {STRICT_PLACEHOLDER: reference.wildcard_seconds} if reference.wildcard_seconds else {}
            )
            if not _is_clearly_longer(figures.downtime - sum(safeguards.values()), reference.downtime):
                explanation = explanation or f'safeguard {", ".join(safeguards)}'
            detail = f'{figures.downtime:.0f} s against {reference.downtime:.0f} s'
            yield Difference(tested.seed, episode, DOWNTIME, detail, explanation)
