"""pg_clonecluster_patroni clones with the source's PostgreSQL version, which a major upgrade makes newer than the scope's."""
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from lab.member import Member
from lab.sandbox import Sandbox
from lab.wait import wait_until

SCRIPT = Path(__file__).parents[2] / "deploy/debian/patroni/pg_createcluster_patroni"


class CloneTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        sandbox = cls.sandbox = Sandbox("patroni-clone-test.", password="secret")
        cls.addClassCleanup(sandbox.clean)
        source, log, data = Member(sandbox, "source"), sandbox.dir / "log", sandbox.dir / "data"
        sandbox.spawn(log, f"{sandbox.bindir}/initdb", "-N", "-A", "trust", "-U", "postgres", data).wait()
        # As in Debian's template, the replication role is not allowed to connect to a database.
        (data / "pg_hba.conf").write_text("host all postgres 127.0.0.1/32 trust\nhost replication replicator 127.0.0.1/32 trust\n")
        server = sandbox.spawn(log, f"{sandbox.bindir}/postgres", "-F", "-D", data, "-p", source.port, "-k", data, "-h", source.address)
        cls.addClassCleanup(server.wait)
        cls.addClassCleanup(server.terminate)
        wait_until("PostgreSQL accepts connections", lambda: source.query("SELECT 1", 30), 60)
        source.sql("CREATE ROLE replicator LOGIN REPLICATION")
        cls.version = int((data / "PG_VERSION").read_text())
        cls.source = f"dbname=postgres user=replicator host={source.address} port={source.port}"

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.program("pg_createcluster", 'echo "register $3 $4"; mkdir "${2#*=}"')

    def program(self, path, command):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(f"#!/bin/sh\n{{ {command}; }} >> {self.root}/calls\n")
        (self.root / path).chmod(0o755)

    def install(self, *versions):
        for version in versions:
            self.program(f"usr/lib/postgresql/{version}/bin/pg_basebackup", f"echo clone {version}")
            (self.root / f"usr/lib/postgresql/{version}/bin/psql").symlink_to(f"{self.sandbox.bindir}/psql")

    def clone(self, scope_version, options=""):
        """Returns the calls of pg_createcluster and pg_basebackup, or the error messages."""
        text = re.sub(r"/(etc|usr/lib)/postgresql", rf"{self.root}\g<0>", SCRIPT.read_text())
        result = subprocess.run(
            ["bash", "-c", text, "pg_clonecluster_patroni", f"--scope={scope_version}-main", f"--datadir={self.root}/data",
             f"--connstring={self.source} {options}"],
            env={"PATH": f"{self.root}:{os.defpath}"}, capture_output=True, text=True, check=False, timeout=60)
        return result.stderr if result.returncode else (self.root / "calls").read_text().splitlines()

    def test_a_new_member_is_registered(self):
        self.install(self.version, self.version + 1)
        self.assertEqual(self.clone(self.version), [f"register {self.version} main", f"clone {self.version}"])

    def test_a_registered_member_keeps_its_configuration(self):
        self.install(self.version)
        self.program(f"etc/postgresql/{self.version}/main/postgresql.conf", "true")
        self.assertEqual(self.clone(self.version), [f"clone {self.version}"])

    def test_upgraded_data_is_not_registered_with_the_old_version(self):
        self.install(self.version - 1, self.version, self.version + 1)
        self.assertEqual(self.clone(self.version - 1), [f"clone {self.version}"])

    def test_the_old_version_can_have_been_removed(self):
        self.install(self.version)
        self.assertEqual(self.clone(self.version - 1), [f"clone {self.version}"])

    def test_a_missing_version_is_reported(self):
        self.install(self.version - 1)
        self.assertIn(f"the source runs PostgreSQL {self.version}", self.clone(self.version - 1))

    def test_a_source_that_refuses_the_connection_changes_nothing(self):
        self.install(self.version)
        self.assertIn("could not query the PostgreSQL version", self.clone(self.version, "user=unknown"))
        self.assertFalse((self.root / "calls").exists())
