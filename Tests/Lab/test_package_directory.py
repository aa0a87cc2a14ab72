"""The packages protect a new /etc/patroni, and keep the mode and the owners of an existing one."""
import grp
import os
import re
import shutil
import stat
import subprocess
import tempfile
import unittest
from pathlib import Path

DEPLOY = Path(__file__).parents[2] / "deploy"
SPEC = (DEPLOY / "rpm/patroni-swift.spec").read_text()


class DirectoryTests:
    """The scripts run with their paths moved to a temporary directory, where they find no systemd."""

    def setUp(self):
        if os.geteuid() != 0:
            self.skipTest("requires root")
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root.chmod(0o755)
        (self.root / "etc").mkdir()
        self.directory = self.root / "etc/patroni"

    def run_script(self, text, *arguments):
        text = text.replace("/usr/share/patroni/restrict-patroni-service", "true")
        text = re.sub(r"/(etc|run|var)/", rf"{self.root}/\1/", text)
        return subprocess.run(["sh", "-c", text, "script", *arguments], check=True, capture_output=True, text=True).stderr

    def set_permissions(self, mode, user, group):
        self.directory.mkdir(exist_ok=True)
        shutil.chown(self.directory, user, group)
        self.directory.chmod(mode)

    def permissions(self):
        status = self.directory.stat()
        return stat.S_IMODE(status.st_mode), self.directory.owner(), grp.getgrgid(status.st_gid).gr_name

    def test_a_new_directory_is_protected(self):
        self.assertEqual(self.install(), "")
        self.assertEqual(self.permissions(), (0o750, "root", "postgres"))
        self.assertEqual(list(self.directory.iterdir()), [])

    def test_an_existing_directory_is_unchanged(self):
        for permissions in ((0o755, "root", "root"), (0o700, "postgres", "postgres"), (0o750, "root", "root")):
            with self.subTest(permissions):
                self.set_permissions(*permissions)
                self.install()
                self.assertEqual(self.permissions(), permissions)

    def test_an_upgrade_keeps_a_later_change(self):
        self.install()
        self.set_permissions(0o2755, "postgres", "root")
        self.install(is_upgrade=True)
        self.assertEqual(self.permissions(), (0o2755, "postgres", "root"))

    def test_a_directory_that_the_agent_cannot_read_is_reported(self):
        self.set_permissions(0o700, "root", "root")
        self.assertIn('user "postgres" cannot read', self.install())


class DebianTests(DirectoryTests, unittest.TestCase):
    def install(self, is_upgrade=False):
        previous = ["1:1.0.0"] if is_upgrade else []
        self.run_script((DEPLOY / "debian/preinst").read_text(), "upgrade" if is_upgrade else "install", *previous)
        # dpkg creates a missing directory, and does not change an existing one.
        self.directory.mkdir(0o750, exist_ok=True)
        return self.run_script((DEPLOY / "debian/postinst").read_text(), "configure", *previous)


class RPMTests(DirectoryTests, unittest.TestCase):
    def install(self, is_upgrade=False):
        # rpm applies the packaged attributes even to an existing directory, unless that is a ghost.
        if "%ghost" not in re.search(r"^%.* /etc/patroni$", SPEC, re.MULTILINE).group():
            self.set_permissions(0o750, "root", "postgres")
        return self.run_script(SPEC.split("\n%post\n")[1].split("\n%preun\n")[0], "2" if is_upgrade else "1")
