"""Runs the same plans on the build under test and on Patroni, and repeats the episodes that differ."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from lab import Failed

from . import tables
from .campaign import describe, run_plans
from .cluster_setup import PATRONI, TESTED
from .differences import CONSUMER, KILLS, LEADER_CHANGES, OPERATOR, Difference, find_differences
from .outcome import Outcome
from .plan import Plan
from .programs import Programs

# A difference counts if it recurs in one of this many repetitions, which makes it the result of two runs in three.
REPETITIONS = 2
# A difference of these kinds can be caused by an earlier episode.
DELAYED_KINDS = (OPERATOR, CONSUMER)


def plan_for_repetition(plan: Plan, difference: Difference) -> Plan:
    """Return a plan that ends with the episode of the difference.

    On a new cluster, both products begin the episode with the same leader. The earlier episodes are kept if they can have
    changed the members or left the state that needed an operator.
    """
    *earlier, last = plan.episodes[: difference.episode]
    lasting = {'add-member', 'remove-member', 'site-switchover', 'standby-drill'}
    kept = [steps for steps in earlier if difference.kind in DELAYED_KINDS or any(step.action in lasting for step in steps)]
    return replace(plan, episodes=[*kept, last])


def _has_finished(directory: Path, plan: Plan) -> bool:
    """Whether an earlier command has left a result for this plan. Only a failed recovery or an interruption ends a run early."""
    if not (directory / 'outcome.json').exists() or Plan.load(directory / 'plan.json') != plan:
        return False
    outcome = Outcome.load(directory)
    is_complete = not outcome.has_stopped_early or any(one.kind == 'no-recovery' for one in outcome.findings)
    return is_complete and not outcome.errors and not outcome.skipped_episodes


class Comparison:
    """`binding_outcomes` are the runs that must pass: those of the build under test, and any that the harness could not carry out."""

    def __init__(self, programs: Programs, output: Path, jobs: int) -> None:
        self._products = {name: replace(programs, directories={TESTED: programs.directories[name]}) for name in (TESTED, PATRONI)}
        self._output, self._jobs = output, jobs
        self.binding_outcomes: list[Outcome] = []
        self._not_compared: list[str] = []

    def run(self, plans: Sequence[Plan]) -> list[Difference]:
        by_seed = {str(plan.seed): plan for plan in plans}
        pairs = self._run_pairs(by_seed, self._output)
        self._not_compared = [seed for seed, (_, patroni) in pairs.items() if not patroni.episodes]
        if len(self._not_compared) == len(plans):
            raise Failed(f'Patroni did not complete any episode: see "{self._output / PATRONI}"')
        found = [difference for pair in pairs.values() for difference in find_differences(*pair)]
        # One needless kill or leader change is a failure, so its episode is not repeated.
        lost = {(one.seed, one.episode) for one in found if one.kind in (KILLS, LEADER_CHANGES) and not one.explanation}
        settled = [one for one in found if one.explanation or (one.seed, one.episode) in lost]
        doubtful = [one for one in found if one not in settled]
        for number in range(1, REPETITIONS + 1):
            names = {one: f'{one.seed}-{one.episode}{"-whole" if one.kind in DELAYED_KINDS else ""}' for one in doubtful}
            for difference in doubtful:
                print(f'Repeating: {difference}', flush=True)
            repeated = {name: plan_for_repetition(by_seed[str(one.seed)], one) for one, name in names.items()}
            pairs = self._run_pairs(repeated, self._output / f'repetition-{number}')
            for difference, name in names.items():
                last = len(repeated[name].episodes)
                again = {(one.episode, one.kind) for one in find_differences(*pairs[name]) if not one.explanation}
                # A repetition that has not reached the episode refutes nothing.
                if (last, difference.kind) in again or any(len(outcome.episodes) < last for outcome in pairs[name]):
                    doubtful.remove(difference)
                    settled.append(difference)
        return sorted(settled + [one._replace(explanation=f'not in {REPETITIONS} repetitions') for one in doubtful])

    def _run_pairs(self, plans: Mapping[str, Plan], output: Path) -> dict[str, tuple[Outcome, Outcome]]:
        """The two runs of a plan start one after the other, so that the load of the host is similar for both."""
        runs = [(output / product / name, plan, one) for name, plan in plans.items() for product, one in self._products.items()]
        pending = [run for run in runs if not _has_finished(run[0], run[1])]
        for directory, _, _ in pending:
            shutil.rmtree(directory, ignore_errors=True)
        with contextlib.closing(run_plans(pending, self._jobs, keeps_logs=True)) as results:
            for directory, outcome in results:
                if directory.parent.name == TESTED or outcome.errors:
                    print(describe(directory, outcome, self._products[directory.parent.name]), flush=True)
        pairs = {name: (Outcome.load(output / TESTED / name), Outcome.load(output / PATRONI / name)) for name in plans}
        for tested, patroni in pairs.values():
            self.binding_outcomes += [tested, patroni] if patroni.errors or patroni.skipped_episodes else [tested]
        return pairs

    def report(self, differences: Sequence[Difference]) -> str:
        """The table covers the first run of each plan."""
        campaigns = {product: Outcome.load_all(self._output / product) for product in self._products}
        table = tables.overloads(campaigns) + tables.comparison(campaigns)
        lines = '\n'.join(f'- {difference}' for difference in differences) or 'The build was not worse in any episode.'
        lines += ''.join(f'\n- Seed {seed}: not compared, because Patroni completed no episode' for seed in self._not_compared)
        return f'{tables.summary(self.binding_outcomes)}\n\n{table}\n\n{lines}'
