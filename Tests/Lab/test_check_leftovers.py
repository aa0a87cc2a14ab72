"""scripts/check-leftovers fails for a process that outlives the command, and kills it."""

import os
import subprocess
import unittest
from pathlib import Path

from lab import ROOT


def check(script, grace=30):
    environment = os.environ | {'LEFTOVER_GRACE_SECONDS': str(grace)}
    command = [ROOT / 'scripts/check-leftovers', 'sh', '-c', script]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


class CheckLeftoversTests(unittest.TestCase):
    def test_exit_status_is_kept(self):
        self.assertEqual([check(script).returncode for script in ('true', 'exit 3', 'kill -9 $$')], [0, 3, 137])

    def test_process_that_exits_within_the_grace_period_is_accepted(self):
        self.assertEqual(check('sleep 0.2 &').returncode, 0)

    def test_suspended_process_is_reported_and_killed(self):
        result = check('setsid sleep 600 & sleep 0.1; kill -STOP $!; echo $!', grace=0)
        pid = result.stdout.strip()
        self.assertEqual(result.returncode, 1)
        self.assertIn(f'process {pid} was left behind', result.stderr)
        self.assertFalse(Path('/proc', pid).exists())
