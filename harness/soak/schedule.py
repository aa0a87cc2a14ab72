"""The episodes of a run, as drawn from a seed."""

from __future__ import annotations

import random
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from .actions import ACTIONS, FAULT, LOAD, OPERATOR, Action
from .cluster_setup import Setup

PRIMARY, REPLICA, TRIGGER = 'primary', 'replica', 'trigger'
# The manual offers no automatic recovery if one of these actions overlaps another, because each can remove a copy of the data.
EXCLUSIVE = {'lose-disk', 'reinit', 'restore', 'upgrade', 'remove-member', 'standby-drill'}
# The failures of hosts, the network, the DCS and storage, which usually strike a cluster on which nobody is working.
INCIDENTS = {
    'kill-node', 'power-loss', 'total-power-loss', 'freeze-node', 'pause-hosts',
    'isolate-node', 'kill-dcs', 'freeze-dcs', 'stall-disk', 'stall-storage',
}  # fmt: skip
# The duration of this action depends on the product's speed, so no plan that compares two products has it.
CRASH = 'crash-primary'
PAUSES = ('freeze-node', 'pause-hosts')
OVERLOADS = ('limit-memory', 'limit-cpu', 'limit-disk', *PAUSES)


@dataclass(frozen=True)
class Step:
    """One action with its parameters.

    The step starts after the previous one has started: when `events` more log lines or state changes have occurred, or
    otherwise after `delay` seconds. `target` is the role of the affected member, and `replica` selects among the replicas.
    With `is_sequential`, the wait begins only when the previous step has ended.
    """

    action: str
    seconds: float = 0
    delay: float = 0
    events: int = 0
    target: str = PRIMARY
    replica: int = 0
    seed: int = 0
    is_sequential: bool = False

    def __str__(self) -> str:
        trigger = f'at event {self.events}' if self.events else f'after {self.delay:.1f} s'
        return f'{"then " * self.is_sequential}{self.action} ({self.target}, {self.seconds:.0f} s, {trigger})'


# The steps of an episode overlap. The cluster must recover after each episode.
Episode = list[Step]


def draw_schedule(seed: int, setup: Setup, episodes: int, only: Collection[str] = (), is_portable: bool = False) -> list[Episode]:
    """Most runs use a random subset of the actions, so that the same combinations recur with different timings."""
    generator = random.Random(f'schedule {seed}')
    possible = [
        action for action in ACTIONS.values() if action.requires(setup) and (action.name in only if only else action.weight)
    ]
    possible = [action for action in possible if (action.is_portable and action.name != CRASH) or not is_portable]
    if not only and random.Random(f'incidents {seed}').random() < 1 / 3:
        return [[_draw_incident(generator, setup)] for _ in range(episodes)]
    subset = [action for action in possible if only or generator.random() < 0.25 + 0.15 * action.weight]
    successions = random.Random(f'successions {seed}')
    return [
        _draw_succession(successions, setup)
        if not only and not is_portable and successions.random() < 1 / 3
        else _draw_episode(generator, setup, subset or possible)
        for _ in range(episodes if possible else 0)
    ]


def draw_overloads(seed: int, setup: Setup, episodes: int, only: Collection[str] = ()) -> list[Episode]:
    """Each episode is one form of overload, and all forms occur before one is repeated. A limit outlasts the leader lock."""
    generator, forms = random.Random(f'overloads {seed}'), [name for name in OVERLOADS if name in only or not only]
    schedule: list[Episode] = []
    while forms and len(schedule) < episodes:
        for name in generator.sample(forms, len(forms)):
            short = (setup.silence / 2, setup.silence - 0.5)
            medium, long = (setup.silence + 1, setup.earliest_lock_expiry / 2), (setup.ttl, setup.ttl + 10)
            seconds = generator.uniform(*generator.choice([short, short, short, medium, long]) if name in PAUSES else long)
            delay, target = generator.uniform(1, 4), generator.choices([PRIMARY, REPLICA], [5, 1])[0]
            schedule.append([Step(name, round(seconds, 1), round(delay, 1), target=target, seed=generator.randrange(1 << 30))])
    return schedule[:episodes]


def _draw_incident(generator: random.Random, setup: Setup) -> Step:
    """An incident occurs alone, because overlapping steps would explain any downtime and any lost asynchronous commit.

    It either ends before the leader lock can expire, or outlasts it.
    """
    durations = [(1, setup.earliest_lock_expiry / 2), (setup.ttl, setup.election_time + 15)]
    return Step(
        generator.choice(sorted(INCIDENTS)),
        round(generator.uniform(*generator.choice(durations)), 1),
        delay=round(generator.uniform(2, 10), 1),
        seed=generator.randrange(1 << 30),
    )


def _draw_succession(generator: random.Random, setup: Setup) -> Episode:
    """The leader changes up to three times in a row, so a new primary can fail before its first checkpoint has ended."""

    def draw(action: str, is_sequential: bool) -> Step:
        seconds, delay = round(generator.uniform(10, 40), 1), round(generator.uniform(2, 10), 1)
        return Step(
            action, seconds, delay, replica=generator.randrange(12), seed=generator.randrange(1 << 30), is_sequential=is_sequential
        )

    steps: Episode = []
    for action in [*generator.choices(['switchover', CRASH], [2, 1], k=generator.choice([0, 1, 1, 1, 2])), CRASH]:
        has_backlog = generator.random() < 0.25 and ACTIONS['replay-backlog'].requires(setup)
        if has_backlog:
            steps.append(draw('replay-backlog', is_sequential=bool(steps)))
        steps.append(draw(action, is_sequential=bool(steps) and not has_backlog))
    return steps


def _draw_episode(generator: random.Random, setup: Setup, actions: Sequence[Action]) -> Episode:
    def draw(categories: Collection[str], count: int) -> list[Action]:
        choices = [action for action in actions if action.category in categories]
        return generator.choices(choices, [action.weight or 1 for action in choices], k=count) if choices else []

    others = {action.category for action in actions} - {OPERATOR, FAULT}
    chosen = (
        draw({OPERATOR}, generator.randint(2, 4))
        + draw({FAULT}, generator.choice([0, 1, 1, 2]))
        + draw(others, generator.choice([0, 1, 1, 2]))
    ) or [generator.choice(actions)]
    generator.shuffle(chosen)
    # Most commands are brief, so they overlap a fault only if they start after it.
    if generator.random() < 0.65:
        chosen.sort(key=lambda action: action.category == OPERATOR)
    # A command that overlaps only load must succeed.
    if generator.random() < 0.15:
        chosen = draw({LOAD}, 1) + draw({OPERATOR}, 1) or chosen
    # Load needs a primary, so it starts first.
    if generator.random() < 0.65:
        chosen.sort(key=lambda action: action.category != LOAD)
    chosen = [action for action in chosen if action.runs_alone][:1] or chosen
    steps: Episode = []
    replica = generator.randrange(12)
    for action in chosen:
        if action.name in EXCLUSIVE and any(step.action in EXCLUSIVE for step in steps):
            continue
        events = generator.choice([0, 0, 1, 2, 3, 5]) if steps else 0
        # Only a fault that outlasts an election shows that the cluster recovers without the failed part.
        seconds = generator.uniform(*generator.choices([(1, 5), (5, 25), (25, setup.election_time + 15)], [3, 4, 3])[0])
        steps.append(
            Step(
                action.name,
                round(seconds, 1),
                delay=4 if events else round(generator.uniform(0, 2.5), 1),
                events=events,
                target=generator.choice([PRIMARY, PRIMARY, REPLICA, TRIGGER if events else REPLICA]),
                replica=replica if generator.random() < 0.75 else generator.randrange(12),
                seed=generator.randrange(1 << 30),
            )
        )
    return steps
