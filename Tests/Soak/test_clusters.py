"""The soak test's fixed plans, and the proof that its checkers detect a real split-brain. Requires root and a build."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from lab import ROOT
from soak.cluster_setup import MemberSetup, Setup
from soak.outcome import Outcome
from soak.plan import Plan
from soak.schedule import Step

# The plans are saved, so that a change to the random schedules does not change them.
PLANS = Path(__file__).parent / 'plans'
MODES = ['asynchronous', 'synchronous', 'quorum']
# An asynchronous cluster without slow steps.
UNFENCED_SEED = 50
# The first setup has a synchronous standby cluster. The second has a WAL reserve in a separate WAL directory. The third has a
# standby cluster and a logical consumer.
REGRESSIONS = ['standby-drill', 'reinit', 'site-switchover']
# The former primary returns to a leader that was cloned after its failure, and so lacks the WAL after the fork.
LATE_CLONE = Plan(
    1,
    Setup(tuple(map(MemberSetup, ('pg1', 'pg2', 'pg3'))), {'ttl': 20, 'loop_wait': 2, 'retry_timeout': 5}),
    [[Step('power-loss', 46), Step('reinit', delay=27, replica=1), Step('switchover', delay=12, replica=1, seed=1)]],
)
PAIR = Setup((MemberSetup('pg1'), MemberSetup('pg2')), {'ttl': 20, 'loop_wait': 2, 'retry_timeout': 5})
# The write of postgresql.conf must not block the HA loop.
STALLED_RELOAD = Plan(2, PAIR, [[Step('stall-disk', 32), Step('edit-config', delay=1, seed=1)]])
# An exiting agent must not keep the leader lock for a server that hangs.
HUNG_SHUTDOWN = Plan(3, PAIR, [[Step('freeze-postgres', 50), Step('stop-agent', delay=6)]])
RESTORES = ['--seed', '1', '--rounds', '3']


class ClusterTests(unittest.TestCase):
    def start(self, *arguments, command='run'):
        """The results of a run that has failed are kept."""
        output = Path(tempfile.mkdtemp(prefix='soak-results.'))
        command = [ROOT / 'scripts/soak', command, '--output', output, *map(str, arguments)]
        return output, self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))

    def replay(self, plan):
        return self.start(plan, command='replay')

    def expect_passes(self, runs):
        for output, run in runs:
            with self.subTest(run.args[-1]):
                report = run.communicate()[0]
                self.assertEqual(run.returncode, 0, report)
                shutil.rmtree(output)

    def test_fixed_plans_pass_and_an_unfenced_primary_fails(self):
        runs = [self.replay(PLANS / f'{name}.json') for name in MODES]
        results, unfenced = self.start('--seeds', UNFENCED_SEED, '--episodes', 1, '--only', 'unfence')
        # It runs at the same time, because all three mostly wait.
        restores = self.enterContext(
            subprocess.Popen([ROOT / 'scripts/test-restores', *RESTORES], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        )
        self.expect_passes(runs)
        self_check, restore_log = unfenced.communicate()[0], restores.communicate()[0]
        self.assertEqual(restores.returncode, 0, restore_log)
        self.assertEqual(unfenced.returncode, 1, self_check)
        self.assertIn(
            'split-brain', [finding.kind for finding in Outcome.load(results / str(UNFENCED_SEED)).failures], self_check
        )
        shutil.rmtree(results)

    def test_the_unfenced_seed_is_asynchronous_and_fast(self):
        setup = Plan.draw(UNFENCED_SEED, 0).setup
        self.assertEqual((setup.is_synchronous, setup.is_slow, setup.uses_rewind), (False, False, True))

    def test_fixed_faults_do_not_recur(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for plan in (LATE_CLONE, STALLED_RELOAD, HUNG_SHUTDOWN):
            plan.save(directory / f'{plan.seed}.json')
        self.expect_passes([self.replay(path) for path in [*(PLANS / f'{name}.json' for name in REGRESSIONS), *directory.iterdir()]])
