"""The timeline of a run, as text and as an SVG image."""

from collections.abc import Sequence
from datetime import UTC, datetime
from html import escape

from .history import History
from .outcome import Outcome

COLOURS = {
    'operator': '#9ecae1', 'repair': '#9ecae1', 'fault': '#fc9272', 'slowness': '#fed976', 'overload': '#feb24c', 'load': '#d9d9d9',
}  # fmt: skip
FAILURE_COLOUR, FINDING_COLOUR = '#cb181d', '#969696'
LEGEND = {name: colour for name, colour in COLOURS.items() if name != 'repair'} | {
    '!!! bug': FAILURE_COLOUR,
    '! allowed': FINDING_COLOUR,
}
MARGIN, ROW_HEIGHT, PIXELS_PER_SECOND = 110, 22, 5


def _first_step(history: History) -> float:
    return min((span.start for span in history.spans), default=0)


def as_text(history: History, outcome: Outcome) -> str:
    """Return one paragraph per episode. Each line has the second of the run, and the time in UTC to find it in the logs."""
    lines = [
        (span.start, f'{span.action} {span.target}'.strip() + f' ({span.end - span.start:.1f} s) {span.outcome}'.rstrip())
        for span in history.spans
    ]
    lines += [
        (first, f'    {term.member} is the primary on timeline {term.timeline}') for term, (first, _) in history.terms().items()
    ]
    lines += [(start, f'    no commit for {end - start:.1f} s') for start, end in history.gaps(_first_step(history), history.now)]
    lines += [(finding.time, f'{"!!!" if finding.is_failure else "  !"} {finding}') for finding in history.findings]
    starts = {span.episode: span.start for span in reversed(history.spans)}
    lines += [(start - 0.001, f'\nEpisode {number}') for number, start in starts.items()]
    return f'Seed {outcome.seed}: {outcome.setup}\n' + ''.join(
        f'{text}\n'
        if text.startswith('\n')
        else f'{time:6.1f} {datetime.fromtimestamp(outcome.started_at + time, UTC):%T} {text}\n'
        for time, text in sorted(lines)
    )


def as_svg(history: History, outcome: Outcome, members: Sequence[str]) -> str:
    """Draw the primaries, the write gaps, the findings and the actions. Each bar has a tooltip."""
    shapes, labels = [], [*members, 'no commits', 'actions, findings']

    def bar(row: int, start: float, end: float, colour: str, label: str, tooltip: str = '') -> None:
        x, y = MARGIN + start * PIXELS_PER_SECOND, (row + 2) * ROW_HEIGHT
        shapes.append(
            f'<g><title>{escape(tooltip or label)}</title><rect x="{x:.0f}" y="{y}" height="{ROW_HEIGHT - 4}" '
            f'width="{max(2.0, (end - start) * PIXELS_PER_SECOND):.0f}" fill="{colour}"/>'
            f'<text x="{x + 3:.0f}" y="{y + 13}">{escape(label)}</text></g>'
        )

    for term, (first, last) in history.terms().items():
        bar(members.index(term.member), first, last, '#a1d99b', f'timeline {term.timeline}')
    for start, end in history.gaps(_first_step(history), history.now):
        bar(len(members), start, end, '#bcbddc', f'{end - start:.0f} s')
    entries = [
        (span.start, span.end, COLOURS[span.category], label, f'{label}: {span.outcome}')
        for span in history.spans
        if span.has_run
        for label in [f'{span.action} {span.target}']
    ]
    entries += [
        (
            finding.time,
            finding.time + 0.5,
            FAILURE_COLOUR if finding.is_failure else FINDING_COLOUR,
            f'{"!!!" if finding.is_failure else "!"} {finding.kind}',
            str(finding),
        )
        for finding in history.findings
    ]
    # Each entry takes the first row in which it overlaps no earlier bar or label.
    free_from: list[float] = []
    for start, end, colour, label, tooltip in sorted(entries):
        row = next((index for index, time in enumerate(free_from) if time < start), len(free_from))
        free_from[row : row + 1] = [max(end, start + len(label) * 7 / PIXELS_PER_SECOND)]
        bar(len(members) + 1 + row, start, end, colour, label, tooltip)
    width, height = (
        max(7 * len(outcome.setup) + 120, MARGIN + int(history.now * PIXELS_PER_SECOND) + 120),
        (len(labels) + len(free_from) + 3) * ROW_HEIGHT,
    )
    for index, (label, colour) in enumerate(LEGEND.items()):
        bar(len(labels) + len(free_from), index * 24, index * 24 + 22, colour, label)
    grid = [
        f'<path d="M{x} {ROW_HEIGHT + 4}V{height}" stroke="#e5e5e5"/><text x="{x + 3}" y="{ROW_HEIGHT + 14}">{second} s</text>'
        for second in range(0, int(history.now), 30)
        for x in [MARGIN + second * PIXELS_PER_SECOND]
    ]
    names = [f'<text x="4" y="{(row + 2) * ROW_HEIGHT + 13}">{escape(label)}</text>' for row, label in enumerate(labels)]
    return '\n'.join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" font-family="sans-serif" font-size="12">',
            '<rect width="100%" height="100%" fill="white"/>',
            f'<text x="4" y="14">{escape(f"Seed {outcome.seed}: {outcome.setup}")}</text>',
            *grid,
            *names,
            *shapes,
            '</svg>\n',
        ]
    )
