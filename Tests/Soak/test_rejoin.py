"""The draws and the checkers for former primaries. These tests require PostgreSQL, but no build."""

import os
import random
import shutil
import subprocess
import tempfile
import time
import unittest
from dataclasses import replace
from itertools import product
from pathlib import Path
from types import SimpleNamespace

from lab import ROOT
from lab.wait import wait_until
from soak.actions.crashes import MOMENTS, RETURNS, Crash
from soak.checkers.contents import ALL_TABLES, check_rows
from soak.cluster_setup import PATRONI_DEFAULTS, MemberSetup, Setup
from soak.configuration import dynamic_configuration
from soak.history import History, Span
from soak.plan import Plan
from soak.recovery import TIMELINE_HISTORY, Problem, Recovery
from soak.schedule import CRASH
from soak.sql import Session
from soak.system import System
from soak.wal import LocalWAL, read_wal
from soak.workload import Workload

PAIR = Setup((MemberSetup('a'), MemberSetup('b')), dict(PATRONI_DEFAULTS), uses_rewind=False, removes_data_directory=False)


def system(nodes, setup=PAIR):
    return System(SimpleNamespace(setup=setup, nodes=nodes, primary=nodes[0]), History(), None)


class DrawTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plans = [Plan.draw(seed, 6) for seed in range(2000)]

    def test_half_of_the_seeds_leave_every_setting_at_its_default(self):
        configurations = [dynamic_configuration(plan.setup) for plan in self.plans if plan.setup.settings == PATRONI_DEFAULTS]
        defaults = [one['postgresql'] for one in configurations if set(one['postgresql']) == {'parameters'}]
        self.assertAlmostEqual(len(defaults), 1000, delta=60)
        self.assertEqual({one['parameters']['wal_keep_size'] for one in defaults}, {'128MB'})

    def test_a_new_primary_crashes_in_every_way_during_its_first_checkpoint(self):
        crashes = {
            Crash.draw(random.Random(step.seed))[1:]
            for plan in self.plans
            for steps in plan.episodes
            for step in steps
            if step.action == CRASH and step.is_sequential and step.delay + 5 < plan.setup.slowness.first_checkpoint
            if plan.setup.has_fast_archive and plan.setup.shared_buffers == '1MB'
        }
        self.assertEqual(crashes, set(product(MOMENTS, RETURNS)))

    def test_a_replay_backlog_overlaps_switchovers_and_crashes(self):
        episodes = [steps for plan in self.plans for steps in plan.episodes if any(step.is_sequential for step in steps)]
        following = {
            (steps[index + 1].action, steps[index + 1].is_sequential)
            for steps in episodes
            for index, step in enumerate(steps)
            if step.action == 'replay-backlog'
        }
        self.assertEqual(following, {('switchover', False), (CRASH, False)})

    def test_the_saved_plans_are_valid_and_use_pg_rewind(self):
        for path in (Path(__file__).parent / 'plans').iterdir():
            self.assertTrue(Plan.load(path).setup.uses_rewind, path)


class ExcuseTests(unittest.TestCase):
    BEFORE_FORK, AT_FORK = LocalWAL(True, {1: 0x4FF}), LocalWAL(True, {1: 0x500})

    def is_excused(self, at_crash, now, *actions, setup=PAIR):
        primary = SimpleNamespace(name='a', query=lambda _: [['00000002', '1\t0/500\tno recovery target specified\n']])
        former = SimpleNamespace(name='b', is_streaming=False, wal_at_crash=at_crash, read_wal=lambda: now)
        spans = [Span(action, 'fault', 1, 0, 1, 'b') for action in actions]
        return bool(Recovery(system([primary, former], setup))._excuse(Problem('b is not streaming', former), spans))

    def test_only_wal_from_before_the_crash_justifies_a_reinit(self):
        self.assertTrue(self.is_excused(self.AT_FORK, self.AT_FORK, 'kill-node'))
        self.assertFalse(self.is_excused(self.BEFORE_FORK, self.AT_FORK, 'kill-node'))
        self.assertFalse(self.is_excused(self.BEFORE_FORK, self.BEFORE_FORK, 'kill-node'))

    def test_a_member_that_did_not_crash_is_judged_by_its_current_wal(self):
        self.assertTrue(self.is_excused(None, self.AT_FORK, 'isolate-node'))
        self.assertFalse(self.is_excused(None, self.BEFORE_FORK, 'isolate-node'))

    def test_a_switchover_alone_justifies_no_divergence(self):
        self.assertFalse(self.is_excused(None, self.AT_FORK, 'switchover'))

    def test_with_pg_rewind_only_a_full_disk_after_an_asynchronous_failover_justifies_a_reinit(self):
        asynchronous = replace(PAIR, uses_rewind=True)
        synchronous = replace(asynchronous, settings=PATRONI_DEFAULTS | {'synchronous_mode': True})
        self.assertTrue(self.is_excused(None, self.AT_FORK, 'fill-disk', setup=asynchronous))
        self.assertFalse(self.is_excused(None, self.BEFORE_FORK, 'fill-disk', setup=asynchronous))
        self.assertFalse(self.is_excused(None, self.AT_FORK, 'kill-node', setup=asynchronous))
        self.assertFalse(self.is_excused(None, self.AT_FORK, 'fill-disk', setup=synchronous))

    def test_a_timeline_that_the_history_lacks_has_diverged(self):
        history = '1\t0/500\treason\n\n2\t1/0\treason\n'
        self.assertTrue(LocalWAL(True, {3: 0x600}).has_diverged(4, history))
        self.assertFalse(LocalWAL(True, {2: 0xFFFFFFFF, 4: 1 << 40}).has_diverged(4, history))


class Server:
    """A PostgreSQL server with the part of a node's interface that the checkers use. It listens only on a Unix socket."""

    is_tested, is_streaming = True, True

    def __init__(self, test, name):
        self.name, self.is_primary, self.environment = name, False, {}
        self.bin_dir = Path(subprocess.check_output([ROOT / 'scripts/postgres-bindir'], text=True).strip())
        self.dir = Path(test.enterContext(tempfile.TemporaryDirectory()))
        self.data, self.user = self.dir / 'data', 'postgres' if os.geteuid() == 0 else None
        if self.user:
            shutil.chown(self.dir, self.user)
        test.addCleanup(self.crash)

    def run(self, program, *arguments, check=True):
        command = [self.bin_dir / program, '-D', self.data, *arguments]
        subprocess.run(command, user=self.user, cwd=self.dir, env=self.environment, capture_output=True, check=check)

    def start(self):
        self.run('pg_ctl', 'start', '-l', 'log', '-o', f"-k {self.dir} -h '' -c autovacuum=off")

    def crash(self):
        self.run('pg_ctl', 'stop', '-m', 'immediate', check=False)

    def session(self, timeout, settings=''):
        return Session(self.dir, timeout, settings)

    def query(self, sql):
        with self.session(30) as session:
            return session.query(sql)


class PostgresTests(unittest.TestCase):
    def setUp(self):
        self.primary, self.replica = Server(self, 'a'), Server(self, 'b')
        self.primary.is_primary = True
        self.primary.run('initdb', '-U', 'postgres', '--no-sync', '--wal-segsize=1')
        self.primary.start()
        Workload(PAIR, [], History(), 1, 1).create_schema(self.primary)
        self.replica.run('pg_basebackup', '-h', self.primary.dir, '-U', 'postgres', '-R', '--no-sync', '-c', 'fast')
        self.replica.start()

    def promote(self):
        ((lsn,),) = self.primary.query('SELECT pg_current_wal_flush_lsn()')
        wait_until('it has caught up', lambda: self.replica.query(f"SELECT WHERE pg_last_wal_replay_lsn() >= '{lsn}'"), 30)
        self.primary.crash()
        self.replica.run('pg_ctl', 'promote')

    def different_tables(self, has_recovered=True):
        state = system([self.primary, self.replica])
        check_rows(state, has_recovered)
        return [table for finding in state.history.findings for table in ALL_TABLES if f"'{table}'" in finding.detail]

    def test_a_crash_recovery_makes_a_former_primary_diverge(self):
        self.promote()
        ((timeline, history),) = self.replica.query(TIMELINE_HISTORY)
        crashed = read_wal(self.primary.bin_dir, self.primary.data)
        self.primary.start()
        self.primary.run('pg_ctl', 'stop')
        recovered = read_wal(self.primary.bin_dir, self.primary.data)
        self.assertEqual(list(crashed.last_records), [1])
        self.assertEqual((crashed.is_crashed_primary, crashed.has_diverged(int(timeline, 16), history)), (True, False))
        self.assertEqual((recovered.is_crashed_primary, recovered.has_diverged(int(timeline, 16), history)), (False, True))

    def test_the_library_delays_the_replay_and_only_the_first_checkpoint(self):
        def seconds(function, *arguments):
            start = time.monotonic()
            function(*arguments)
            return time.monotonic() - start

        library, delays = self.replica.dir / 'slow.so', self.replica.dir / 'delays'
        subprocess.check_call(['cc', '-shared', '-fPIC', '-o', library, ROOT / 'harness/soak/slow_postgres.c'])
        delays.write_text('0 6 0 0 *')
        self.replica.run('pg_ctl', 'stop')
        self.replica.environment = {'LD_PRELOAD': str(library), 'SOAK_DELAYS': str(delays)}
        self.replica.start()
        delays.with_suffix('.replay').touch()
        self.primary.query('INSERT INTO lookup SELECT generate_series(1, 500)')
        self.assertGreater(seconds(self.promote), 3)
        self.assertGreater(seconds(self.replica.query, 'CHECKPOINT'), 3)
        self.assertLess(seconds(self.replica.query, 'CHECKPOINT'), 6)

    def test_the_final_comparison_finds_one_wrong_row_in_any_table(self):
        tables = self.primary.query("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")
        self.assertCountEqual([name for (name,) in tables], ALL_TABLES)
        self.assertEqual(self.primary.query('SELECT max((ctid::text::point)[1]) FROM ledger'), [['1']])
        self.assertEqual(self.different_tables(), [])
        # The replica changes a row as a primary, and then replays its own WAL as a standby.
        self.replica.run('pg_ctl', 'promote')
        self.replica.query('UPDATE ledger SET amount = 1 WHERE id = 7; INSERT INTO lookup VALUES (1); SELECT pg_switch_wal()')
        self.replica.run('pg_ctl', 'stop')
        (self.replica.data / 'standby.signal').touch()
        self.replica.start()
        self.assertEqual(self.different_tables(), ['ledger', 'lookup'])
        self.assertEqual(self.different_tables(has_recovered=False), ['ledger', 'lookup'])
        self.replica.is_streaming = False
        self.assertEqual(self.different_tables(has_recovered=False), [])
