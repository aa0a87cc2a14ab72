"""Restore random histories to random targets, and compare the result with the acknowledged statements."""

import argparse
import random
import sys

from .cluster import RestorableCluster
from .history import History

parser = argparse.ArgumentParser(prog='test-restores', description=__doc__)
parser.add_argument('--seed', type=int, default=random.randrange(10**6))
parser.add_argument('--rounds', type=int, default=10)
options = parser.parse_args()
cluster = RestorableCluster(options.seed)
cluster.report(cluster.run('pgbackrest', 'version').strip() + ', ' + cluster.run(f'{cluster.bindir}/postgres', '-V').strip())
sys.exit(cluster.run_test(lambda: History(cluster).play(options.rounds)))
