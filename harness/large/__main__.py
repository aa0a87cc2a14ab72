"""Compares patroni-swift with Patroni on a large database under write load, and again at a tenth of its size.

Requires root, and disk space for four times the database. Both products manage the same data directories in turn.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import multiprocessing
import statistics
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

from lab import ROOT
from soak.deployment import check_requirements
from soak.tables import table

from . import operations
from .cluster import SCOPE, Cluster
from .load import Load
from .operations import Results


def measure_product(cluster: Cluster, load: Load, trials: int) -> Results:
    results: Results = defaultdict(list)
    for _ in range(3 * trials):
        operations.switch_over(cluster, load, results)
    for _, role, fault in itertools.product(range(trials), ('Primary', 'Replica'), operations.FAULTS):
        operations.fail(cluster, load, results, role, fault)
    operations.rebuild(cluster, results, 'Rebuild by base backup')
    return results


def measure_own_features(cluster: Cluster, results: Results, rows: int) -> None:
    for timeout in (0, 60):
        operations.read_after_switchover(cluster, results, rows, timeout)
    for server in cluster.servers:
        cluster.configure(server, parameters={'unix_socket_directories': str(server.dir)})
    cluster.control('reload', SCOPE, '--force')
    cluster.wait_until_settled()
    cluster.control('backup', 'setup', SCOPE, '--repo', cluster.repository, '--force')
    operations.rebuild(cluster, results, 'Rebuild from the repository')
    cluster.control('edit-config', '--force', '-s', 'backup=')
    for server in cluster.servers:
        cluster.configure(server)


def measure(options: argparse.Namespace, gigabytes: float) -> None:
    columns: dict[str, Results] = {}
    with contextlib.ExitStack() as cleanup:
        cluster = Cluster(options.build, cleanup)
        rows, primary = cluster.create_database(gigabytes), cluster.servers[0]
        for name, programs in (('patroni-swift', cluster.programs), ('Patroni', options.patroni)):
            cluster.start(programs, primary)
            load = Load(cluster.servers, rows)
            columns[name] = measure_product(cluster, load, options.trials)
            if programs == cluster.programs:
                measure_own_features(cluster, columns[name], rows)
            primary = cluster.wait_until_settled()
            load.stop()
            print(f'{gigabytes:g} GB, {name}: {load.verify(primary)} acknowledged rows, none lost', flush=True)
            print(dict(columns[name]), file=sys.stderr, flush=True)
            primary = cluster.stop()
        columns['Without an agent'] = operations.measure_without_agent(cluster, primary, rows, 3 * options.trials)
    names = dict.fromkeys(name for results in columns.values() for name in results)
    lines = [[name, *(f'{statistics.median(one[name]):.2f}' if one[name] else '' for one in columns.values())] for name in names]
    print(table([f'{gigabytes:g} GB, median', *columns], lines), flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(prog='bench-large', description=__doc__)
    parser.add_argument('--build', type=Path, default=ROOT / 'dist', help='the programs under test (default: dist)')
    parser.add_argument('--patroni', type=Path, help="Patroni's programs (default: install Patroni in /var/tmp/python-patroni)")
    parser.add_argument('--gigabytes', type=float, nargs='+', default=[1, 10], help='the database sizes (default: 1 10)')
    parser.add_argument('--trials', type=int, default=3, help='trials per failure, and a third of the switchovers (default: 3)')
    options = parser.parse_args()
    check_requirements()
    if not options.patroni:
        subprocess.check_call([ROOT / 'scripts/python-patroni', '/var/tmp/python-patroni'])
    options.build, options.patroni = options.build.resolve(), (options.patroni or Path('/var/tmp/python-patroni/bin')).resolve()
    for gigabytes in options.gigabytes:
        # Each cluster needs a process of its own, because it changes the network namespace.
        process = multiprocessing.Process(target=measure, args=(options, gigabytes))
        process.start()
        process.join()
        if process.exitcode:
            return 1
    return 0


if __name__ == '__main__':
    sys.exit(main())
