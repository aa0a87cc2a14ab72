"""needrestart does not restart the services that a cluster depends on. scripts/test-dist checks the packages."""
import subprocess
import unittest
from pathlib import Path

CONFIGURATION = Path(__file__).parents[2] / "deploy/systemd/needrestart.conf"
# Like needrestart, this program evaluates the file after it has set the defaults.
PROGRAM = """use strict; our %nrconf = (override_rc => {'^dbus' => 0}); defined do shift or die $@; my $rules = $nrconf{override_rc};
    for my $unit (@ARGV) { print "$unit " if grep { $unit =~ $_ && !$rules->{$_} } keys %$rules }"""


class NeedrestartTests(unittest.TestCase):
    def test_exempts_the_services_and_keeps_the_defaults(self) -> None:
        exempt = ["patroni.service", "patroni@17-main.service", "patroni-etcd.service", "patroni-vip.service", "dbus.service"]
        others = ["patroni-care.service", "patroni-door.service", "my-patroni.service"]
        self.assertEqual(subprocess.check_output(["perl", "-e", PROGRAM, CONFIGURATION, *exempt, *others], text=True).split(), exempt)
