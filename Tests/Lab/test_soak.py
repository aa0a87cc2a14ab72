"""Tests of the soak test's generator, checkers and reports that need no cluster."""

import tempfile
import unittest
from pathlib import Path
from xml.etree import ElementTree

from lab import Failed
from soak.actions import ACTIONS
from soak.checkers.split_brain import overlaps
from soak.cluster_setup import PATRONI_DEFAULTS
from soak.history import ROWS, Finding, History, Span, Term, Write
from soak.outcome import FAILED, HARNESS_ERROR, PASSED, Outcome
from soak.plan import Plan
from soak.reduction import reduce
from soak.tables import overlapping_pairs
from soak.timeline import as_svg


def write(member, timeline, time, table=ROWS, duration=0.01):
    return Write(table, 0, time, time + duration, Term(member, timeline, 'start'), '')


def span(action, start=0, end=10, is_disruptive=False, target='a'):
    return Span(action, 'fault', 1, start, end, target, is_disruptive=is_disruptive)


class PlanTests(unittest.TestCase):
    def test_a_seed_determines_the_plan(self):
        self.assertEqual(Plan.draw(7, 6), Plan.draw(7, 6))
        self.assertNotEqual(Plan.draw(7, 6), Plan.draw(8, 6))
        self.assertEqual(Plan.draw(7, 6).episodes[:2], Plan.draw(7, 2).episodes)

    def test_every_action_with_a_weight_is_drawn(self):
        drawn = {step.action for seed in range(400) for steps in Plan.draw(seed, 6).episodes for step in steps}
        self.assertEqual(drawn, {name for name, action in ACTIONS.items() if action.weight})

    def test_features_are_drawn_in_pairs(self):
        plans = [Plan.draw(seed, 6) for seed in range(400)]
        for action, has_features in (
            ('upgrade', lambda setup: setup.has_backups and setup.has_consumer),
            ('reinit', lambda setup: setup.has_disk_limits and setup.has_linked_wal and setup.has_tablespace),
            ('site-switchover', lambda setup: setup.has_consumer),
            ('power-loss', lambda setup: not setup.removes_data_directory and setup.members[-1].apply_delay),
            ('add-member', lambda setup: setup.members[1].is_spare),
        ):
            drawn = {step.action for plan in plans if has_features(plan.setup) for steps in plan.episodes for step in steps}
            self.assertIn(action, drawn)

    def test_slow_databases_default_settings_and_pairs_are_common(self):
        setups = [Plan.draw(seed, 0).setup for seed in range(400)]
        slow = [setup.slowness for setup in setups if setup.slowness.crash_recovery]
        self.assertAlmostEqual(len(slow), 200, delta=30)
        for seconds in ([each.shutdown_checkpoint for each in slow], [each.crash_recovery for each in slow]):
            self.assertTrue(min(seconds) == 5 and 80 < max(seconds) <= 90)
        self.assertEqual({each.archive for each in slow}, {'', 'slow', 'failing'})
        self.assertGreater(sum(bool(each.lag) for each in slow), 80)
        self.assertGreater(sum(setup.settings == PATRONI_DEFAULTS for setup in setups), 80)
        self.assertGreater(sum(len(setup.members) == 2 for setup in setups), 160)

    def test_patroni_can_run_a_portable_plan_unchanged(self):
        for seed in range(50):
            plan = Plan.draw_portable(seed, 6)
            self.assertEqual(plan.setup.for_patroni(), plan.setup)
            self.assertTrue(all(ACTIONS[step.action].is_portable for steps in plan.episodes for step in steps))

    def test_a_saved_plan_is_loaded_unchanged(self):
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory) / 'plan.json'
            for seed in range(20):
                Plan.draw(seed, 3).save(path)
                self.assertEqual(Plan.load(path), Plan.draw(seed, 3))

    def test_kubernetes_gets_the_same_schedule_with_the_names_of_pods(self):
        path = Path(self.enterContext(tempfile.TemporaryDirectory())) / 'plan.json'
        for seed in range(20):
            plan = Plan.draw(seed, 3, dcs='kubernetes')
            self.assertEqual(plan.episodes, Plan.draw(seed, 3).episodes)
            names = [member.name for member in plan.setup.members]
            for member in plan.setup.members:
                self.assertIn(member.tags.get('replicatefrom', member.name), names)
            plan.save(path)
            self.assertEqual(Plan.load(path), plan)

    def test_a_typo_in_a_plan_is_named(self):
        path = Path(self.enterContext(tempfile.TemporaryDirectory())) / 'plan.json'
        Plan.draw(1, 3).save(path)
        text = path.read_text()
        for correct, typo, message in (
            ('"action": "', '"action": "no-', 'is not an action'),
            ('"target": "', '"target": "no-', 'the target of'),
            ('"seconds": ', '"seconds": -', r'episodes\[0\]\[0\].seconds must not be negative'),
            ('"delay"', '"dealy"', 'unknown field "dealy"'),
            ('"seed": 1,', '', 'lacks the field "seed"'),
            ('"ttl"', '"tll"', 'ttl must be an integer'),
            ('"etcd3"', '"etcd"', 'requires the DCS etcd3'),
            ('"etcd3"', '"kubernetes"', 'must have the names chaos-0, chaos-1'),
            ('"ConfigMaps"', '"Secrets"', 'kubernetes_objects must be'),
            ('"tested"', '"patorni"', 'program must be'),
            ('"has_backups": false', '"has_backups": "false"', 'has_backups must be true or false'),
            ('"name": "pg3"', '"name": "pg1"', 'different names'),
            (f'"{Plan.draw(1, 3).episodes[0][0].action}"', '"restore"', 'that restore requires'),
        ):
            path.write_text(text.replace(correct, typo))
            with self.subTest(typo), self.assertRaisesRegex(Failed, message):
                Plan.load(path)

    def test_reduction_keeps_only_the_necessary_steps(self):
        plan = Plan.draw(3, 6)
        needed = [plan.episodes[1][0], plan.episodes[4][-1]]

        def first_failing(plans):
            return next((one for one in plans if all(any(step in steps for steps in one.episodes) for step in needed)), None)

        self.assertEqual(reduce(plan, first_failing).episodes, [[step] for step in needed])


class SplitBrainTests(unittest.TestCase):
    def found(self, *writes):
        return [(one.older.member, one.newer.member, len(one.writes)) for one in overlaps(History(list(writes)), since=0)]

    def test_a_write_after_the_new_primary_has_begun_is_split_brain(self):
        self.assertEqual(self.found(write('a', 1, 1), write('b', 2, 2), write('a', 1, 3)), [('a', 'b', 1)])

    def test_a_switchover_and_back_is_not(self):
        self.assertEqual(self.found(write('a', 1, 1), write('b', 2, 2), write('a', 3, 3)), [])

    def test_a_late_acknowledgement_of_an_earlier_write_is_not(self):
        self.assertEqual(self.found(write('a', 1, 1), write('a', 1, 1.5, duration=5), write('b', 2, 2)), [])


class ReportTests(unittest.TestCase):
    def test_verdicts(self):
        lost = Finding('lost-commits', 1, '')
        self.assertEqual(Outcome(1, '', findings=[lost]).verdict, FAILED)
        self.assertEqual(Outcome(1, '', findings=[lost], errors=['no loop device']).verdict, HARNESS_ERROR)
        self.assertEqual(Outcome(1, '', findings=[Finding('lost-commits', 1, '', excuse='asynchronous')]).verdict, PASSED)

    def test_only_simultaneous_actions_count_as_a_pair(self):
        outcome = Outcome(1, '', spans=[span('restart', 0, 2), span('pause', 1, 5), span('reload', 3, 4)])
        self.assertEqual(overlapping_pairs([outcome]), {('pause', 'restart'): 1, ('pause', 'reload'): 1})

    def test_command_output_stays_text_in_the_image(self):
        history = History([write('a', 1, 1)], spans=[Span('restart', 'operator', 1, 0, 1, outcome='<script>&')])
        image = ElementTree.fromstring(as_svg(history, Outcome(1, ''), ['a']))
        self.assertIn('restart : <script>&', image.itertext())
