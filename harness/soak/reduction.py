"""Reduces the schedule of a failed run to the steps that cause the failure."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from .plan import Plan


def smaller_plans(plan: Plan) -> Iterator[Plan]:
    """Yield the plans without some episodes or without one step, the smallest first."""
    episodes = plan.episodes
    if len(episodes) > 2:
        yield replace(plan, episodes=episodes[-1:])
    for index in range(len(episodes) if len(episodes) > 1 else 0):
        yield replace(plan, episodes=episodes[:index] + episodes[index + 1 :])
    for index, steps in enumerate(episodes):
        for omitted in range(len(steps) if len(steps) > 1 else 0):
            yield replace(plan, episodes=[*episodes[:index], steps[:omitted] + steps[omitted + 1 :], *episodes[index + 1 :]])


def reduce(plan: Plan, first_failing: Callable[[Sequence[Plan]], Plan | None]) -> Plan:
    """Return a plan of which no smaller variant fails. `first_failing` runs plans until one fails."""
    while smaller := first_failing(list(smaller_plans(plan))):
        plan = smaller
    return plan
