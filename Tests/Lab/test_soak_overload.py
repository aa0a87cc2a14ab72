"""The plans, the counts and the verdicts of the soak test's overload episodes."""

import contextlib
import io
import tempfile
import unittest
from pathlib import Path
from types import SimpleNamespace

from soak.actions import ACTIONS, Skipped
from soak.cluster_setup import PATRONI, TESTED
from soak.comparison import Comparison
from soak.differences import find_differences
from soak.history import OVERLOAD, PROMOTION, ROWS, SERVER_START, SHUTDOWN, Event, Finding, History, Span, Term, Write
from soak.limits import Limits
from soak.outcome import SKIPPED, EpisodeFigures, Outcome
from soak.plan import Plan
from soak.programs import Programs
from soak.schedule import OVERLOADS, PAUSES
from soak.tables import overloads, summary


def outcome(kills: int = 0, leader_changes: int = 0, has_long_pause: bool = False, has_run: bool = True) -> Outcome:
    figures = EpisodeFigures(60, 0, 10, kills=kills, leader_changes=leader_changes, has_long_pause=has_long_pause)
    span = Span('limit-cpu', OVERLOAD, 1, 0, 30, outcome='' if has_run else 'skipped: no controller', has_run=has_run)
    return Outcome(1, '', episodes=[figures], spans=[span], is_overloaded=True)


def unexplained(tested: Outcome, patroni: Outcome) -> list[str]:
    return [one.kind for one in find_differences(tested, patroni) if not one.explanation]


class OverloadTests(unittest.TestCase):
    def test_five_episodes_have_all_forms_and_patroni_can_run_them(self) -> None:
        for seed in range(50):
            plan = Plan.draw_overload(seed, 5)
            self.assertCountEqual([step.action for (step,) in plan.episodes], OVERLOADS)
            self.assertEqual(plan.episodes, Plan.draw_overload(seed, 8).episodes[:5])
            self.assertEqual(plan.setup.for_patroni(), plan.setup)

    def test_a_saved_plan_is_loaded_unchanged(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            for dcs in ('etcd3', 'kubernetes'):
                (plan := Plan.draw_overload(1, 5, dcs=dcs)).save(Path(directory, 'plan.json'))
                self.assertEqual(Plan.load(Path(directory, 'plan.json')), plan)

    def test_only_selects_among_the_forms(self) -> None:
        self.assertEqual([step.action for (step,) in Plan.draw_overload(1, 2, ['limit-cpu']).episodes], ['limit-cpu'] * 2)
        self.assertEqual(Plan.draw_overload(1, 2, ['kill-node']).episodes, [])

    def test_kills_and_leader_changes_are_counted_separately(self) -> None:
        events = [(2, 'a', SHUTDOWN), (3, 'a', SERVER_START), (4, 'a', PROMOTION), (12, 'b', PROMOTION), (13, 'a', SERVER_START)]
        history = History([Write(ROWS, 1, 0, 0, Term('a', 1, ''), '')], [Event(*event) for event in events])
        self.assertEqual((history.count_kills(1, 10), history.count_leader_changes(1, 10)), (1, 0))
        self.assertEqual((history.count_kills(10, 20), history.count_leader_changes(10, 20)), (1, 1))

    def test_only_a_long_pause_excuses_what_patroni_avoids(self) -> None:
        self.assertEqual(unexplained(outcome(1, 1), outcome()), ['kills', 'leader changes'])
        self.assertEqual(unexplained(outcome(1, 1), outcome(1)), ['leader changes'])
        self.assertEqual(unexplained(outcome(1, 1), outcome(1, 1)), [])
        self.assertEqual(unexplained(outcome(1, 1, has_long_pause=True), outcome()), [])

    def test_one_kill_fails_the_comparison_without_a_repetition(self) -> None:
        comparison, results = Comparison(Programs({TESTED: Path(), PATRONI: Path()}), Path(), 1), iter([1, 0, 0])
        comparison._run_pairs = lambda plans, _: {name: (outcome(next(results)), outcome()) for name in plans}
        with contextlib.redirect_stdout(io.StringIO()):
            self.assertEqual([one.explanation for one in comparison.run([Plan.draw_overload(1, 1)])], [''])

    def test_a_limit_without_its_controller_is_skipped_and_does_not_pass(self) -> None:
        context = SimpleNamespace(node=SimpleNamespace(limits=Limits('unused', is_used=False)))
        for name in set(OVERLOADS) - set(PAUSES):
            self.assertRaisesRegex(Skipped, 'no cgroup v1 controller', ACTIONS[name].run, context)
        skipped = outcome(has_run=False)
        skipped.findings.append(Finding('agent-exit', 1, '', episode=1))
        self.assertEqual(skipped.verdict, SKIPPED)
        self.assertIn('limit-cpu skipped: no controller', summary([skipped]))
        self.assertIn('| skipped: no controller |  |  |  |', overloads({TESTED: [skipped]}))
        self.assertEqual(unexplained(outcome(1), skipped), [])
