"""Summaries of several runs."""

import statistics
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import combinations

from .actions import ACTIONS
from .outcome import HARNESS_ERROR, Outcome


def table(heads: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    return '\n'.join('| ' + ' | '.join(map(str, row)) + ' |' for row in [heads, ['---'] * len(heads), *rows])


def overlapping_pairs(outcomes: Iterable[Outcome]) -> Counter[tuple[str, ...]]:
    """Count how often two actions were in progress at the same time."""
    return Counter(
        tuple(sorted((one.action, other.action)))
        for outcome in outcomes
        for one, other in combinations((span for span in outcome.spans if span.has_run), 2)
        if one.overlaps(other.start, other.end)
    )


def coverage(outcomes: Sequence[Outcome]) -> str:
    """Return a Markdown page with the number of runs of each action and of each pair."""
    spans = [span for outcome in outcomes for span in outcome.spans]
    names, pairs = sorted(name for name, action in ACTIONS.items() if action.weight), overlapping_pairs(outcomes)
    ran, skipped = (Counter(span.action for span in spans if span.has_run == has_run) for has_run in (True, False))
    return (
        '\n\n'.join(
            [
                '# Actions',
                table(['Action', 'Ran', 'Skipped'], [(name, ran[name], skipped[name]) for name in names]),
                '# Overlapping pairs',
                table(
                    ['Action', *names], [(one, *(pairs[tuple(sorted((one, other)))] or '' for other in names)) for one in names]
                ),
            ]
        )
        + '\n'
    )


def overloads(campaigns: Mapping[str, Sequence[Outcome]]) -> str:
    """Return a paragraph with a row for each overload episode and campaign, or an empty string if there is none."""
    rows = [
        (outcome.seed, number, name, f'{step.action} {step.target}'.strip() + f', {step.end - step.start:.1f} s', step.outcome)
        + ((figures.kills, figures.leader_changes, f'{figures.downtime:.1f} s') if step.has_run else ('', '', ''))
        for name, outcomes in campaigns.items()
        for outcome in outcomes
        for number, figures in enumerate(outcome.episodes if outcome.is_overloaded else [], 1)
        for step in [span for span in outcome.spans if span.episode == number][:1]
    ]
    heads = ['Seed', 'Episode', 'Product', 'Overload', 'Details', 'Kills', 'Leader changes', 'Write downtime']
    return table(heads, sorted(rows, key=lambda row: row[:2])) + '\n\n' if rows else ''


def summary(outcomes: Sequence[Outcome]) -> str:
    verdicts = Counter(outcome.verdict for outcome in outcomes)
    findings = [finding for outcome in outcomes for finding in outcome.findings]
    spans = [span for outcome in outcomes for span in outcome.spans if span.has_run]
    names = {name for name, action in ACTIONS.items() if action.weight}
    pairs = [pair for pair in overlapping_pairs(outcomes) if len(names.intersection(pair)) == 2]
    notes = Counter(f'{finding.kind}: {finding.excuse}' for finding in findings if not finding.is_failure)
    return '\n'.join(
        [
            f'{len(outcomes)} runs, {sum(outcome.seconds for outcome in outcomes) / 3600:.2f} cluster hours: '
            + ', '.join(f'{count} {verdict}' for verdict, count in verdicts.items()),
            (
                f'{len(spans)} steps ran {len(names & {span.action for span in spans})} of {len(names)} actions, '
                f'and {len(pairs)} of {len(names) * (len(names) - 1) // 2} pairs overlapped.'
            ),
            *(f'Seed {outcome.seed}: {finding}' for outcome in outcomes for finding in outcome.failures),
            *(
                f'Seed {outcome.seed}, episode {span.episode}: {span.action} {span.outcome}'
                for outcome in outcomes
                for span in outcome.spans
                if span.episode in outcome.skipped_episodes
            ),
            *(['Allowed findings:'] if notes else []),
            *(f'{count:5} {note}' for note, count in sorted(notes.items())),
        ]
    )


def comparison(campaigns: Mapping[str, Sequence[Outcome]]) -> str:
    """Compare the episodes that every campaign has completed, in clusters whose members all ran the same program.

    An episode is omitted if a campaign skipped one of its restores, upgrades, rolling restarts or checks of `ready`, because
    these interrupt writes.
    """
    usable = [
        {outcome.seed: outcome for outcome in outcomes if outcome.verdict != HARNESS_ERROR and not outcome.is_mixed}
        for outcomes in campaigns.values()
    ]
    episodes = [
        (seed, number)
        for seed in set.intersection(*map(set, usable))
        for number in range(1, min(len(runs[seed].episodes) for runs in usable) + 1)
        if not any(number in runs[seed].skipped_episodes for runs in usable)
        if not any(
            span.episode == number and span.action in ('restore', 'upgrade', 'rolling-restart', 'fail-after-ready')
            for runs in usable
            for span in runs[seed].spans
        )
    ]
    # A cluster that has recovered stays available, so the longest run of each episode is the period for all campaigns.
    seconds = sum(max(runs[seed].episodes[number - 1].seconds for runs in usable) for seed, number in episodes)
    columns = []
    for runs in usable:
        figures = [runs[seed].episodes[number - 1] for seed, number in episodes]
        findings = [(seed, finding) for seed, number in episodes for finding in runs[seed].findings if finding.episode == number]
        downtimes = [figure.downtime for figure in figures] or [0]
        lost = [finding for _, finding in findings if finding.kind == 'lost-commits']
        columns.append(
            [
                len(episodes),
                *(
                    len(
                        {
                            (seed, finding.episode)
                            for seed, finding in findings
                            if finding.kind == kind and is_allowed == bool(finding.excuse)
                        }
                    )
                    for kind, is_allowed in (('split-brain', False), ('split-brain', True))
                ),
                f'{sum(figure.commits for figure in figures):,}',
                sum(finding.count for finding in lost if not finding.excuse),
                sum(finding.count for finding in lost if finding.excuse),
                sum(finding.count for _, finding in findings if finding.kind == 'lost-local-commits'),
                *(
                    len({(seed, finding.episode) for seed, finding in findings if finding.kind in kinds})
                    for kinds in (('no-recovery',), ('consumer-stopped',), ('consumer-gap',))
                ),
                f'{1 - sum(downtimes) / (seconds or 1):.1%}',
                f'{sum(downtimes):,.0f} s',
                f'{statistics.median(downtimes):.1f} s',
            ]
        )
    labels = [
        'Episodes',
        'Episodes with split-brain',
        'Episodes with split-brain that the manual allows',
        'Acknowledged commits',
        'Lost commits',
        'Lost commits that the manual allows',
        'Lost commits with `synchronous_commit = local`',
        'Episodes that needed an operator',
        'Episodes in which the logical consumer needed a new slot',
        'Episodes in which the logical consumer skipped commits',
        'Availability for writes during the episodes',
        'Total write downtime',
        'Median write downtime per episode',
    ]
    return table(['Measurement', *campaigns], zip(labels, *columns))
