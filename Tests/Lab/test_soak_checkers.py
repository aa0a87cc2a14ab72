"""Constructed histories that the soak test's checkers must reject or allow."""

import unittest
from dataclasses import replace
from types import SimpleNamespace

from soak.actions import ACTIONS, FAULT
from soak.checkers import Availability, Fallbacks, Period, Processes, SplitBrain
from soak.checkers.durability import excuse_for_loss, has_writer_decided
from soak.cli import _exit_status
from soak.cluster_setup import MemberSetup, Setup, Slowness
from soak.history import (
    BASE_BACKUP,
    DELTA_RESTORE,
    DUPLICATE_TIMELINE,
    LOCAL_ROWS,
    MISSING_WAL,
    PROMOTION,
    READ_ONLY_PRIMARY,
    REWIND,
    ROWS,
    Event,
    History,
    Span,
    Term,
    Write,
)
from soak.outcome import Outcome
from soak.recovery import Problem, Recovery
from soak.safeguards import FENCER
from soak.system import System


def setup(members='abc', **settings):
    return Setup(tuple(map(MemberSetup, members)), {'ttl': 30, 'loop_wait': 10, 'retry_timeout': 10, **settings})


STRICT = setup(synchronous_mode='quorum', synchronous_mode_strict=True)
ASYNCHRONOUS = setup()


def write(member, time, table=ROWS):
    return Write(table, 0, time, time + 0.01, Term(member, ' abc'.index(member), 'start'), 'ANY 1 (a,b,c)')


def span(action, start, end, target='', **fields):
    category = ACTIONS[action].category
    fields.setdefault('is_disruptive', category == FAULT or action in ('failover', 'restore-dcs'))
    return Span(action, category, 1, start, end, target, **fields)


def system(writes, cluster_setup=STRICT, patroni='', events=()):
    nodes = [
        SimpleNamespace(name=member.name, is_tested=member.name != patroni, program='patroni', tags={}, query=lambda _: None)
        for member in cluster_setup.members
    ]
    history = History(sorted(writes, key=lambda one: one.sent), list(events))
    return System(SimpleNamespace(setup=cluster_setup, nodes=nodes), history, None)


def fails(checker, state, *spans):
    checker(state).check(Period(0, 142, list(spans), None))
    return any(finding.is_failure for finding in state.history.findings)


class FencingTests(unittest.TestCase):
    def fails(self, checker, event, *spans):
        state = system([write('a', time) for time in range(142)], ASYNCHRONOUS, events=[Event(30, 'a', event)])
        for node in state.nodes:
            node.crashes = []
        return fails(checker, state, *spans)

    def test_slowness_is_no_reason_for_the_fencer_to_kill(self):
        self.assertTrue(self.fails(Processes, FENCER, span('stall-disk', 1, 60, 'a'), span('kill-agent', 40, 50, 'a')))
        self.assertFalse(self.fails(Processes, FENCER, span('freeze-agent', 1, 60, 'a')))

    def test_a_leader_that_has_stepped_down_without_the_dcs_must_fail_its_health_check(self):
        self.assertTrue(self.fails(Availability, READ_ONLY_PRIMARY, span('kill-dcs', 1, 60, 'etcd1')))
        self.assertFalse(self.fails(Availability, READ_ONLY_PRIMARY, span('kill-dcs', 1, 29, 'etcd1')))
        self.assertFalse(self.fails(Availability, READ_ONLY_PRIMARY, span('power-loss', 20, 25, 'a')))


class ProgressTests(unittest.TestCase):
    def fails(self, *spans, cluster_setup=STRICT, until=141, successor='b'):
        writes = [write('a', 1), *(write(successor, time) for time in range(until, 142))]
        return fails(Availability, system(writes, cluster_setup), *spans)

    def test_a_killed_primary_must_be_replaced_within_the_bound(self):
        for end in (3, 140):
            self.assertTrue(self.fails(span('kill-node', 1, end, 'a')))
            self.assertFalse(self.fails(span('kill-node', 1, end, 'a'), cluster_setup=ASYNCHRONOUS, until=50))

    def test_a_failover_must_not_wait_for_the_lock_if_it_can_be_sealed(self):
        failure = span('kill-node', 1, 140, 'a')
        self.assertTrue(self.fails(failure, until=25))
        self.assertTrue(self.fails(failure, cluster_setup=setup(sealed_failover='always'), until=25))
        self.assertFalse(self.fails(failure, cluster_setup=setup(synchronous_mode=True, sealed_failover=False), until=25))
        self.assertFalse(self.fails(span('kill-agent', 1, 140, 'a'), until=25))
        slow_promotion = system([write('a', 1), *(write('b', time) for time in range(25, 142))], events=[Event(4, 'b', PROMOTION)])
        self.assertFalse(fails(Availability, slow_promotion, failure))

    def test_the_program_of_a_failed_node_excuses_no_outage(self):
        def fails_with(action):
            return fails(Availability, system([write('a', 1), write('b', 141)], ASYNCHRONOUS, 'a'), span(action, 1, 140, 'a'))

        self.assertTrue(fails_with('kill-node'))
        self.assertFalse(fails_with('freeze-postgres'))

    def test_the_bound_includes_the_slow_steps(self):
        slow = replace(ASYNCHRONOUS, slowness=Slowness(shutdown_checkpoint=40))
        self.assertFalse(self.fails(span('switchover', 1, 15), cluster_setup=slow, until=55))
        self.assertTrue(self.fails(span('switchover', 1, 15), cluster_setup=slow, until=65))

    def test_the_failure_of_a_replica_is_no_reason_for_an_outage(self):
        self.assertTrue(self.fails(span('kill-agent', 1, 3, 'c'), successor='a'))
        self.assertTrue(self.fails(span('kill-node', 1, 140, 'c'), successor='a'))

    def test_the_bound_follows_the_settings(self):
        self.assertTrue(self.fails(span('kill-node', 1, 140, 'a'), cluster_setup=setup(ttl=20, loop_wait=2), until=50))

    def test_a_switchover_has_a_shorter_bound(self):
        self.assertTrue(self.fails(span('idle-consumer', 0, 60, 'a'), span('switchover', 1, 15), until=25))

    def test_faults_that_the_setup_does_not_tolerate_excuse_only_their_own_interval(self):
        for cluster_setup, faults in (
            (STRICT, [('kill-node', 'b'), ('kill-node', 'c')]),
            (STRICT, [('kill-node', 'a'), ('pause', '')]),
            (STRICT, [('stall-disk', 'a')]),
            (STRICT, [('kill-dcs', 'etcd1')]),
            (replace(STRICT, members=STRICT.members[:2]), [('kill-node', 'a')]),
            (setup('a'), [('power-loss', 'a')]),
        ):
            for end, expected in ((120, False), (40, True)):
                spans = [span(action, 1, end, target) for action, target in faults]
                with self.subTest(faults=faults, end=end):
                    self.assertEqual(self.fails(*spans, cluster_setup=cluster_setup, successor='a'), expected)

    def test_failsafe_mode_and_a_majority_tolerate_a_dcs_failure(self):
        for cluster_setup in (setup(failsafe_mode=True), replace(STRICT, etcd_members=3)):
            self.assertTrue(self.fails(span('kill-dcs', 1, 140, 'etcd1'), cluster_setup=cluster_setup))


class BlameTests(unittest.TestCase):
    def test_a_failed_primary_has_no_part_in_the_loss_of_a_confirmed_commit(self):
        def has_decided(lost, action):
            return has_writer_decided(lost, write('b', 30), Period(0, 142, [span(action, 2, 60, 'a')], None))

        self.assertFalse(has_decided(write('a', 1), 'kill-node'))
        self.assertTrue(has_decided(write('a', 1), 'stop-agent'))
        for names in ('', '*', None):
            self.assertTrue(has_decided(write('a', 1)._replace(standby_names=names), 'kill-node'))


class SplitBrainTests(unittest.TestCase):
    def fails(self, *spans, patroni='', until=100):
        writes = [write('a', time) for time in range(1, 100)] + [write('b', time + 0.5) for time in range(40, until)]
        return fails(SplitBrain, system(writes, patroni=patroni), *spans)

    def test_one_primary_must_stop_after_patroni_has_used_a_restored_lock(self):
        restore = span('restore-dcs', 28, 30)
        self.assertFalse(self.fails(restore, patroni='b', until=42))
        self.assertTrue(self.fails(restore, patroni='b'))
        self.assertTrue(self.fails(restore, until=42))

    def test_one_primary_must_stop_after_maintenance_mode(self):
        pause, failover = span('pause', 5, 30), span('failover', 27, 29, 'b')
        self.assertFalse(self.fails(pause, failover, until=45))
        self.assertTrue(self.fails(pause, failover))
        self.assertTrue(self.fails(pause, until=45))

    def test_the_primary_that_did_not_stop_is_responsible(self):
        self.assertTrue(self.fails(span('isolate-node', 5, 99, 'a'), patroni='b'))
        self.assertFalse(self.fails(span('isolate-node', 5, 99, 'a'), patroni='a'))

    def test_only_the_promotion_of_this_member_in_maintenance_mode_is_an_excuse(self):
        self.assertFalse(self.fails(span('pause', 5, 99), span('failover', 38, 41, 'b')))
        self.assertTrue(self.fails(span('pause', 5, 99), span('failover', 38, 41, 'c')))
        self.assertTrue(self.fails(span('pause', 50, 99), span('failover', 38, 41, 'b')))


class RecoveryTests(unittest.TestCase):
    def fails(self, *spans):
        state = system([write('a', 0)])
        recovery = Recovery(state)
        recovery.wait = lambda *_: Problem('0 servers are primaries', needs_leader=True)
        self.assertFalse(recovery.recover(1, list(spans)))
        return state.history.findings[0].is_failure

    def test_only_the_loss_of_the_last_complete_copy_excuses_a_missing_primary(self):
        self.assertTrue(self.fails(span('lose-disk', 1, 5, 'c')))
        self.assertTrue(self.fails(span('lose-disk', 1, 5, 'a')))
        self.assertFalse(self.fails(span('kill-node', 0, 9, 'b'), span('lose-disk', 1, 5, 'a')))

    def test_an_incomplete_run_is_not_a_pass(self):
        self.assertEqual(_exit_status([Outcome(1, '', has_stopped_early=True)]), 1)


class LossTests(unittest.TestCase):
    """b acknowledges a commit at second 149, and c lacks it at second 155."""

    def is_allowed(self, *spans, cluster_setup=ASYNCHRONOUS, table=ROWS, successor='c'):
        period = Period(0, 200, list(spans), None)
        return bool(excuse_for_loss(write('b', 149, table), write(successor, 155), period, cluster_setup))

    def test_a_planned_action_must_lose_nothing(self):
        for cluster_setup in (ASYNCHRONOUS, STRICT):
            for table in (ROWS, LOCAL_ROWS):
                spans = span('switchover', 148, 155), span('stall-receiver', 140, 160, 'c')
                self.assertFalse(self.is_allowed(*spans, cluster_setup=cluster_setup, table=table))

    def test_a_failure_can_lose_only_asynchronous_commits(self):
        failure = span('kill-node', 150, 160, 'b')
        self.assertTrue(self.is_allowed(failure))
        self.assertTrue(self.is_allowed(failure, cluster_setup=STRICT, table=LOCAL_ROWS))
        self.assertFalse(self.is_allowed(failure, cluster_setup=STRICT))

    def test_an_unrelated_failure_does_not_excuse_a_switchover(self):
        for failure in (
            span('kill-node', 156, 160, 'b'),
            span('failover', 156, 160, 'c'),
            span('kill-agent', 140, 160, 'c'),
            span('kill-node', 140, 160, 'a'),
            span('kill-agent', 1, 3, 'b'),
        ):
            self.assertFalse(self.is_allowed(span('switchover', 148, 155), failure), failure)

    def test_a_commit_that_had_time_to_replicate_must_survive(self):
        self.assertFalse(self.is_allowed(span('kill-node', 154.5, 160, 'b')))

    def test_a_primary_keeps_its_own_commits_through_a_power_loss(self):
        self.assertFalse(self.is_allowed(span('power-loss', 150, 152, 'b'), successor='b'))

    def test_a_restore_can_discard_only_the_commits_between_its_target_and_its_end(self):
        for start, until, expected in ((148, 154, True), (150, 154, False), (140, 148, False), (148, 0, False)):
            self.assertEqual(self.is_allowed(span('restore', start, 154, discards_until=until)), expected)

    def test_a_forced_failover_excuses_only_its_own_change_of_leader(self):
        self.assertTrue(self.is_allowed(span('failover', 150, 155, 'c'), cluster_setup=STRICT))
        for failover in (
            span('failover', 101, 103, 'b'),
            span('failover', 1, 3, 'c'),
            span('failover', 150, 151, 'c', is_disruptive=False),
        ):
            self.assertFalse(self.is_allowed(failover, span('kill-node', 150, 160, 'b'), cluster_setup=STRICT), failover)

    def test_a_dcs_restore_does_not_excuse_an_earlier_loss(self):
        failure = span('kill-node', 150, 160, 'b')
        self.assertFalse(self.is_allowed(failure, span('restore-dcs', 170, 175), cluster_setup=STRICT))
        self.assertTrue(self.is_allowed(failure, span('restore-dcs', 148, 151), cluster_setup=STRICT))


class FallbackTests(unittest.TestCase):
    def fails(self, first, *spans):
        events = [Event(20, 'c', first), Event(25, 'c', BASE_BACKUP)]
        return fails(Fallbacks, system([write('a', 0)], events=events), *spans)

    def test_a_clone_does_not_hide_a_broken_rewind(self):
        self.assertTrue(self.fails(REWIND, span('kill-node', 1, 19.5, 'c')))
        self.assertTrue(self.fails(REWIND, span('kill-node', 1, 19.5, 'c'), span('kill-node', 21, 23, 'b')))
        self.assertFalse(self.fails(REWIND, span('kill-node', 1, 19.5, 'c'), span('power-loss', 21, 23, 'c')))

    def test_only_a_bulk_write_explains_missing_wal(self):
        self.assertTrue(self.fails(MISSING_WAL, span('kill-node', 1, 10, 'c')))
        self.assertFalse(self.fails(MISSING_WAL, span('kill-node', 1, 10, 'c'), span('bulk-write', 2, 4, 'a')))

    def test_a_leader_that_was_cloned_after_the_failure_explains_missing_wal(self):
        for cloned, time, expected in (('a', 8, False), ('a', 2, True), ('b', 8, True)):
            events = [Event(time, cloned, BASE_BACKUP), Event(20, 'c', MISSING_WAL), Event(25, 'c', BASE_BACKUP)]
            spans = span('reinit', 1, 9, cloned), span('kill-node', 5, 15, 'c')
            self.assertEqual(fails(Fallbacks, system([write('a', 0)], events=events), *spans), expected)

    def test_a_drill_does_not_excuse_a_duplicate_timeline_id(self):
        self.assertTrue(self.fails(DUPLICATE_TIMELINE, span('standby-drill', 1, 22, 'c, d')))
        self.assertTrue(self.fails(DUPLICATE_TIMELINE, span('standby-drill', 1, 22, 'd, e')))

    def test_a_base_backup_does_not_hide_a_broken_delta_restore(self):
        self.assertTrue(self.fails(DELTA_RESTORE, span('reinit', 19, 30, 'c')))
        self.assertFalse(self.fails(BASE_BACKUP, span('reinit', 19, 30, 'c')))
