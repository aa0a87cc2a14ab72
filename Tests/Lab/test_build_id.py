"""A clone, a shallow clone and a source archive of one commit have the same version. Any other tree is marked or refused."""
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

PROJECT = Path(__file__).parents[2]
ENVIRONMENT = {**os.environ, "TZ": "Asia/Tokyo", "GIT_COMMITTER_DATE": "2026-01-02T03:04:05+02:00"}
GIT = "git -c user.name=a -c user.email=a@example.org"


class BuildIDTests(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "origin/scripts").mkdir(parents=True)
        shutil.copy(PROJECT / ".gitattributes", self.root / "origin")
        shutil.copy(PROJECT / "scripts/build-id", self.root / "origin/scripts")
        self.shell(f"cd origin; git init -q; git add .; {GIT} commit -qm first; {GIT} commit -qm second --allow-empty")
        self.expected = "20260102010405." + self.shell("git -C origin rev-parse HEAD")[:8]

    def shell(self, command: str) -> str:
        return subprocess.check_output(["sh", "-ec", command], cwd=self.root, env=ENVIRONMENT, text=True).strip()

    def test_clone(self) -> None:
        self.assertEqual(self.shell("origin/scripts/build-id"), self.expected)

    def test_shallow_clone(self) -> None:
        self.assertEqual(self.shell('git clone -q --depth 1 "file://$PWD/origin" copy; copy/scripts/build-id'), self.expected)

    def test_worktree(self) -> None:
        self.assertEqual(self.shell("git -C origin worktree add -q ../copy; copy/scripts/build-id"), self.expected)

    def test_archive_inside_another_repository(self) -> None:
        self.shell(f"git init -q; {GIT} commit -qm other --allow-empty; git -C origin archive --prefix=copy/ HEAD | tar -x")
        self.assertEqual(self.shell("copy/scripts/build-id"), self.expected)

    def test_uncommitted_changes_are_marked(self) -> None:
        self.assertEqual(self.shell("touch origin/release-results.jsonl; origin/scripts/build-id"), self.expected)
        self.assertEqual(self.shell("touch origin/New.swift; origin/scripts/build-id"), f"{self.expected}-dirty")

    def test_copy_inside_another_repository_is_refused(self) -> None:
        self.shell("mkdir origin/copy; cp -r origin/scripts origin/copy")
        result = subprocess.run([self.root / "origin/copy/scripts/build-id"], capture_output=True, text=True, check=False)
        self.assertEqual((result.returncode, result.stdout), (1, ""))
        self.assertIn("could not determine the version", result.stderr)

    @unittest.skipUnless(shutil.which("dpkg"), "requires dpkg")
    def test_sorts_after_the_commit_counts_of_earlier_packages(self) -> None:
        self.shell('id=$(origin/scripts/build-id); dpkg --compare-versions "4.1.5+${id%.*}" gt 4.1.5+9999')
