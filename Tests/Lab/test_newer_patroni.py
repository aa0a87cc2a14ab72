"""scripts/release-check reports a newer Patroni on PyPI, without an effect on its exit status."""
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).parents[2]
VERSION_FILE = "Sources/PatroniSupport/PatroniVersion.swift"
SUITES = """timeout = "1m"
unset = []
last_feature = ""
inputs = []
gate = []
prerequisites = {}
suites.only = { minutes = 1, run = "exit $SUITE_STATUS" }
"""


class NewerPatroniTests(unittest.TestCase):
    def check(self, pip, *arguments, suite_status=0):
        """Returns the exit status and the lines about PyPI. The reference is 4.1.9, and `pip` is a command that replaces pip."""
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        files = {
            VERSION_FILE: re.sub(r'"4\.\d+\.\d+"', '"4.1.9"', (ROOT / VERSION_FILE).read_text()),
            "scripts/release-suites.toml": SUITES, ".gitignore": ".build-*\n", "bin/python3": f"#!/bin/sh\n{pip}\n",
        }
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        (root / "bin/python3").chmod(0o755)
        shutil.copy(ROOT / "scripts/release-check", root / "scripts")
        environment = {"PATH": f"{root}/bin:{os.environ['PATH']}", "SUITE_STATUS": str(suite_status)}
        subprocess.run("git init -q && git add . && git -c user.name=test -c user.email=test commit -q -m test",
                       shell=True, cwd=root, env=environment, check=True, capture_output=True)
        result = subprocess.run([sys.executable, root / "scripts/release-check", *arguments], env=environment,
                                capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(result.stderr, "")
        return result.returncode, [line for line in result.stdout.splitlines() if "PyPI" in line]

    def test_a_newer_version_is_reported(self):
        line = "Patroni 4.1.10 is on PyPI, but the reference version is 4.1.9. Review its changes."
        for status in (0, 1):
            self.assertEqual(self.check("echo 'patroni (4.1.10)'", suite_status=status), (status, [line]))

    def test_the_same_or_an_older_version_is_not_reported(self):
        for version in ("4.1.9", "4.0.11"):
            self.assertEqual(self.check(f"echo 'patroni ({version})'"), (0, []))

    def test_a_failed_query_is_reported(self):
        for pip, reason in (("printf 'WARNING: retrying\\nERROR: offline\\n' >&2; exit 1", "ERROR: offline"),
                            ("echo unexpected", "no version number was found")):
            self.assertEqual(self.check(pip), (0, [f"Could not check PyPI for a newer Patroni: {reason}"]))

    def test_the_table_alone_makes_no_query(self):
        self.assertEqual(self.check("exit 1", "--table"), (1, []))
