"""The input of a run, which can be saved and repeated."""

from __future__ import annotations

import json
from collections.abc import Collection
from dataclasses import asdict, dataclass
from pathlib import Path

from lab import Failed

from .actions import ACTIONS
from .cluster_setup import Setup, draw_setup
from .schedule import PRIMARY, REPLICA, TRIGGER, Episode, Step, draw_schedule


@dataclass(frozen=True)
class Plan:
    seed: int
    setup: Setup
    episodes: list[Episode]

    @staticmethod
    def draw(seed: int, episodes: int, only: Collection[str] = ()) -> Plan:
        """The plan depends only on the arguments, and not on the programs that run it."""
        setup = draw_setup(seed)
        return Plan(seed, setup, draw_schedule(seed, setup, episodes, only))

    @staticmethod
    def load(path: Path) -> Plan:
        try:
            fields = json.loads(path.read_text(encoding='utf-8-sig'))
            plan = Plan(
                fields['seed'], Setup.decode(fields['setup']), [[Step(**step) for step in steps] for steps in fields['episodes']]
            )
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise Failed(f'could not read the plan "{path}": {error!r}') from error
        if unknown := {step.action for steps in plan.episodes for step in steps} - set(ACTIONS):
            raise Failed(f'the plan "{path}" has unknown actions: {", ".join(sorted(unknown))}')
        if problem := plan._problem():
            raise Failed(f'the plan "{path}" is not valid: {problem}')
        return plan

    def _problem(self) -> str:
        if not 2 <= len(self.setup.members) <= 5 or 'ttl' not in self.setup.settings:
            return 'the setup requires 2 to 5 members and the setting ttl'
        for step in (step for steps in self.episodes for step in steps):
            if step.target not in (PRIMARY, REPLICA, TRIGGER):
                return f'the target of {step.action} must be {PRIMARY}, {REPLICA} or {TRIGGER}'
            numbers = [(step.seconds, float), (step.delay, float), (step.events, int), (step.replica, int), (step.seed, int)]
            if not all(isinstance(value, (int, kind)) and value >= 0 for value, kind in numbers):
                return f'a field of {step.action} is negative or has the wrong type'
        return ''

    def save(self, path: Path) -> None:
        path.write_text(json.dumps(asdict(self), indent=1, ensure_ascii=False) + '\n')
