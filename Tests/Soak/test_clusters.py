"""The soak test's fixed seeds, and the proof that its checkers detect a real split-brain. Requires root and a build."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from lab import ROOT
from soak.cluster_setup import MemberSetup, Setup
from soak.outcome import Outcome
from soak.plan import Plan
from soak.schedule import Step

# One seed for each replication mode.
SEEDS, EPISODES = '1007,1021,1023', 4
# An asynchronous cluster.
UNFENCED_SEED = 36
# The first setup has a synchronous standby cluster. The second has a WAL reserve in a separate WAL directory. The third has a
# standby cluster and a logical consumer.
REGRESSIONS = {11: 'standby-drill', 9: 'reinit', 16: 'site-switchover'}
# The former primary returns to a leader that was cloned after its failure, and so lacks the WAL after the fork.
LATE_CLONE = Plan(
    1,
    Setup(tuple(map(MemberSetup, ('pg1', 'pg2', 'pg3'))), {'ttl': 20, 'loop_wait': 2, 'retry_timeout': 5}),
    [[Step('power-loss', 46), Step('reinit', delay=27, replica=1), Step('switchover', delay=12, replica=1, seed=1)]],
)
RESTORES = ['--seed', '1', '--rounds', '3']


class ClusterTests(unittest.TestCase):
    def start(self, *arguments, command='run'):
        output = self.enterContext(tempfile.TemporaryDirectory())
        command = [ROOT / 'scripts/soak', command, '--output', output, *map(str, arguments)]
        return Path(output), self.enterContext(
            subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        )

    def test_fixed_seeds_pass_and_an_unfenced_primary_fails(self):
        _, seeds = self.start('--seeds', SEEDS, '--episodes', EPISODES)
        results, unfenced = self.start('--seeds', UNFENCED_SEED, '--episodes', 1, '--only', 'unfence')
        # It runs at the same time, because all three mostly wait.
        restores = self.enterContext(
            subprocess.Popen([ROOT / 'scripts/test-restores', *RESTORES], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        )
        report, self_check = seeds.communicate()[0], unfenced.communicate()[0]
        print(report)
        restore_log = restores.communicate()[0]
        self.assertEqual(restores.returncode, 0, restore_log)
        self.assertEqual(seeds.returncode, 0)
        self.assertEqual(unfenced.returncode, 1, self_check)
        self.assertIn(
            'split-brain', [finding.kind for finding in Outcome.load(results / str(UNFENCED_SEED)).failures], self_check
        )

    def test_fixed_faults_do_not_recur(self):
        runs = [self.start('--seeds', seed, '--episodes', 2, '--only', action)[1] for seed, action in REGRESSIONS.items()]
        LATE_CLONE.save(plan := Path(self.enterContext(tempfile.TemporaryDirectory())) / 'plan.json')
        for run in [*runs, self.start(plan, command='replay')[1]]:
            report = run.communicate()[0]
            self.assertEqual(run.returncode, 0, report)
