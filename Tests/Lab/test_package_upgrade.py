"""The package scripts start the new agent after an upgrade, even if the unit has Restart=no."""
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

DEPLOY = Path(__file__).parents[2] / "deploy"

# Like systemd, this stand-in notices the agent's exit with a delay, and ignores "start" until then.
SYSTEMCTL = """#!/bin/sh
cd "$(dirname "$0")"
case $1 in
    kill) echo dying > state ;;
    show)
        case $(cat state) in
            running) echo MainPID=7 ;;
            dying) echo MainPID=7; echo failed > state ;;
            *) echo MainPID=0 ;;
        esac ;;
    start) [ "$(cat state)" != failed ] || echo started > state ;;
esac
"""


class PackageUpgradeTests(unittest.TestCase):
    def state_after(self, path, *arguments):
        """Runs the part of the script that restarts the units."""
        text = (DEPLOY / path).read_text()
        script = re.search(r"^systemctl daemon-reload.*?try-restart.*?$", text, re.MULTILINE | re.DOTALL)
        with tempfile.TemporaryDirectory() as directory:
            systemctl, state = Path(directory, "systemctl"), Path(directory, "state")
            systemctl.write_text(SYSTEMCTL)
            systemctl.chmod(0o755)
            state.write_text("running\n")
            environment = {"PATH": f"{directory}:{os.defpath}"}
            subprocess.run(["sh", "-ec", script.group(), "script", *arguments], env=environment, check=True)
            return state.read_text().strip()

    def test_debian(self):
        self.assertEqual(self.state_after("debian/postinst", "configure", "4.1.5+1"), "started")

    def test_rpm(self):
        self.assertEqual(self.state_after("rpm/patroni-swift.spec", "2"), "started")
