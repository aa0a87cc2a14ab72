"""Measure major upgrades in strict synchronous mode, compared with a plain pg_upgrade --link of the same data."""

from __future__ import annotations

import argparse
import contextlib
import multiprocessing
import os
import re
import shutil
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from itertools import pairwise
from pathlib import Path

from lab import Failed
from lab.sandbox import Sandbox
from lab.wait import wait_until
from lab.writer import Writer
from soak.sql import Session

from .cluster import SCOPE, STREAMING, Cluster, Node, postgres_directory
from .faults import Plan
from .trial import MODES

OLD, NEW, TIMEOUT = 15, 17, 7200
# The data is in these tables, with one row per page. Any further tables have one row each.
LARGE_TABLES, PAGES_PER_GIGABYTE = 10, (1 << 30) // 8192
# A shorter pause between two commits does not count as downtime.
STALL = 1.0


@dataclass
class Result:
    """Times are in seconds. `candidate` and `all_streaming` count from the last commit of the old version."""

    gigabytes: float
    tables: int
    baseline: float = 0
    baseline_load: float = 0
    downtime: float = 0
    other_stalls: float = 0
    candidate: float = 0
    all_streaming: float = 0
    load: float = 0
    linked: int = 0
    steps: dict[str, float] = field(default_factory=dict)
    # The peak RSS of each agent in MB, before and after the upgrade.
    memory: dict[str, tuple[int, int]] = field(default_factory=dict)

    def __str__(self) -> str:
        memory = ', '.join(f'{name} {after} MB ({before} before)' for name, (before, after) in self.memory.items())
        return f"""{self.gigabytes:g} GB in {self.tables} tables, PostgreSQL {OLD} to {NEW}, {self.linked} of 2 replicas linked
    plain pg_upgrade          {self.baseline:.1f} s (load {self.baseline_load:.1f})
    write downtime            {self.downtime:.1f} s (load {self.load:.1f}), {self.downtime - self.baseline:+.1f} s; target: +5 s
    other stalls of commits   {self.other_stalls:.1f} s
    first failover candidate  {self.candidate:.1f} s
    all replicas streaming    {self.all_streaming:.1f} s
    steps                     {', '.join(f'{step} {seconds:.1f} s' for step, seconds in self.steps.items())}
    peak RSS of the agents    {memory}"""


@contextlib.contextmanager
def writing(node: Node) -> Iterator[Writer]:
    sessions: list[Session] = []

    def close() -> None:
        if sessions:
            sessions.pop().close()

    def execute(statement: str) -> bool:
        try:
            if not sessions:
                sessions.append(node.session(TIMEOUT))
            sessions[0].query(statement)
        except OSError:
            close()
            return False
        return True

    writer = Writer(execute, 0.02, 0.1, close)
    writer.start()
    try:
        wait_until('the client writes', lambda: len(writer.times) > 100, 120)
        yield writer
    finally:
        writer.stop()


def peak_megabytes(node: Node) -> int:
    assert node.agent
    return int(re.findall(r'VmHWM:\s*(\d+)', Path(f'/proc/{node.agent.pid}/status').read_text())[0]) >> 10


class Benchmark:
    def __init__(self, cluster: Cluster, result: Result) -> None:
        self._cluster, self._result, self._leader = cluster, result, cluster.nodes[0]
        self._old, self._new = postgres_directory(OLD), postgres_directory(NEW)
        # The schema dump locks every table.
        self._parameters = {'max_locks_per_transaction': max(64, result.tables // 50)}

    def _initdb(self, binaries: Path, data: Path) -> None:
        self._leader.run(binaries / 'initdb', '-D', data, '--data-checksums', '-E', 'UTF8')
        settings = {**self._parameters, 'unix_socket_directories': self._leader.dir, 'wal_log_hints': 'on'}
        with (data / 'postgresql.conf').open('a') as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in settings.items())

    def _pg_ctl(self, binaries: Path, action: str, data: Path, *options: str) -> None:
        self._leader.run(binaries / 'pg_ctl', action, '-t', TIMEOUT, '-D', data, '-l', self._leader.dir / 'plain.log', *options)

    def create_data(self) -> None:
        """COPY FREEZE writes no WAL here, and sets the hint bits as in a database that has been vacuumed."""
        data, rows = self._leader.data, int(self._result.gigabytes * PAGES_PER_GIGABYTE / LARGE_TABLES)
        self._initdb(self._old, data)
        self._pg_ctl(self._old, 'start', data, '-o', '-c wal_level=minimal -c max_wal_senders=0 -c fsync=off')
        with self._leader.session(TIMEOUT) as session:
            session.query("""ALTER ROLE postgres PASSWORD 'secret'; CREATE ROLE replicator LOGIN REPLICATION PASSWORD 'secret';
                CREATE ROLE rewinder LOGIN PASSWORD 'secret'; CREATE TABLE rows (id int)""")
            for number in range(LARGE_TABLES):
                session.query(f"""
                    CREATE TABLE t{number} (id int PRIMARY KEY, padding char(500) DEFAULT '') WITH (fillfactor = 10);
                    COPY t{number} (id) FROM PROGRAM 'seq {rows}' (FREEZE)""")
            for first in range(LARGE_TABLES, self._result.tables, 200):
                numbers = range(first, min(first + 200, self._result.tables))
                session.query(';'.join(f'CREATE TABLE t{number} AS SELECT 1 AS id' for number in numbers))
            large = ', '.join(f't{number}' for number in range(LARGE_TABLES))
            session.query(f'VACUUM ANALYZE pg_class, pg_attribute, pg_type, pg_depend, {large}')
        self._pg_ctl(self._old, 'stop', data)
        # A replica requires a checkpoint with the default wal_level.
        self._pg_ctl(self._old, 'start', data, '-o', '')
        self._pg_ctl(self._old, 'stop', data)

    def _copy_data(self, target: Path) -> None:
        if shutil.disk_usage(target.parent).free < (self._result.gigabytes + 4) * (1 << 30):
            raise Failed(f'not enough disk space for "{target}"')
        if self._cluster.sandbox.spawn(self._leader.log, 'cp', '-a', '--reflink=auto', self._leader.data, target).wait():
            raise Failed(f'could not copy the data to "{target}"')
        self._leader.run('sync', '--file-system', self._leader.dir)

    def measure_baseline(self) -> None:
        """As in the agent's upgrade, the new cluster is created before the primary stops, and pg_upgrade has four jobs."""
        old, new = self._leader.volume / 'plain-old', self._leader.volume / 'plain-new'
        self._initdb(self._new, new)
        self._copy_data(old)
        self._pg_ctl(self._old, 'start', old)
        with writing(self._leader) as writer:
            self._pg_ctl(self._old, 'stop', old)
            self._leader.run(self._new / 'pg_upgrade', '--link', '-j4', '-b', self._old, '-B', self._new, '-d', old, '-D', new)
            upgraded = time.monotonic()
            self._pg_ctl(self._new, 'start', new)
            wait_until('the client writes again', lambda: writer.has_written_since(upgraded), 120)
        self._result.baseline, self._result.baseline_load = writer.longest_gap(), os.getloadavg()[0]
        self._pg_ctl(self._new, 'stop', new)
        shutil.rmtree(old)
        shutil.rmtree(new)

    def start_cluster(self) -> None:
        dynamic = {**MODES['strict'], 'postgresql': {'parameters': self._parameters}}
        for node in self._cluster.nodes:
            node.configure(self._old, {'dcs': dynamic}, {}, basebackup=[{'checkpoint': 'fast'}])
            if node is not self._leader:
                self._copy_data(node.data)
                (node.data / 'standby.signal').touch()
                shutil.chown(node.data / 'standby.signal', 'postgres')
        self._leader.start()
        wait_until('pg1 is the leader', lambda: self._leader.responds('primary'), 300)
        for node in self._cluster.nodes:
            node.start()
        self._cluster.wait_until_healthy(OLD, True, 300)

    def measure_upgrade(self, options: list[str]) -> None:
        cluster, result, plan = self._cluster, self._result, Plan(self._cluster)
        inodes = {node: node.inode('t0') for node in plan.replicas}
        memory = {node: peak_megabytes(node) for node in cluster.nodes}
        plan.start()
        with writing(self._leader) as writer:
            began = time.monotonic()
            command = cluster.control('upgrade', NEW, SCOPE, '--bin-dir', self._new, '--force', *options)
            streaming: dict[Node, float] = {}
            candidate = 0.0
            while not (candidate and len(streaming) == len(plan.replicas) and command.poll() == 0):
                if command.poll() or time.monotonic() > began + TIMEOUT:
                    raise Failed(f'the upgrade did not succeed: {cluster.control_output()}')
                for node in plan.replicas:
                    if node not in streaming and node.data_version == NEW and node.query(STREAMING):
                        streaming[node] = time.monotonic()
                # In synchronous mode, only a member that is named in the DCS can be promoted.
                if streaming and not candidate and any(
                    node in streaming and node.responds('replica') for node in cluster.synchronous_standbys()
                ):
                    candidate, result.load = time.monotonic(), os.getloadavg()[0]
                time.sleep(0.1)
            finished = time.monotonic()
            wait_until('the client writes again', lambda: writer.has_written_since(finished), 120)
        stopped, resumed = next(pair for pair in pairwise(writer.times) if pair[1] > plan.times['convert'])
        result.downtime, result.candidate = resumed - stopped, candidate - stopped
        result.all_streaming = max(streaming.values()) - stopped
        result.other_stalls = sum(b - a for a, b in pairwise(writer.times) if b - a > STALL and a != stopped)
        result.steps = {step: end - start for (step, start), (_, end) in pairwise({'rehearsal': began, **plan.times}.items())}
        result.memory = {node.name: (before, peak_megabytes(node)) for node, before in memory.items()}
        result.linked = sum(node.inode('t0') == inode for node, inode in inodes.items())
        self._check_rows(writer)

    def _check_rows(self, writer: Writer) -> None:
        sql = f"""SELECT WHERE NOT EXISTS (SELECT unnest(ARRAY{writer.acknowledged}) EXCEPT TABLE rows)
            AND EXISTS (TABLE t{self._result.tables - 1})"""
        for node in reversed(self._cluster.nodes):
            wait_until(f'{node.name} has every acknowledged row', partial(node.query, sql), 120, 0.5)


def measure(result: Result, programs: Path, options: argparse.Namespace) -> Result:
    """Run this in a process of its own."""
    with contextlib.ExitStack() as cleanup:
        cluster = Cluster('upgrade-benchmark', 3, programs, cleanup, can_lose_power=False)
        benchmark = Benchmark(cluster, result)
        try:
            for step in (benchmark.create_data, benchmark.measure_baseline, benchmark.start_cluster):
                cluster.note(step.__name__)
                step()
            benchmark.measure_upgrade(options.option)
        except Failed as problem:
            raise Failed(f'{problem}\nThe logs are in {cluster.dir}.') from None
        cluster.keeps_logs = options.keep
        print(result, *([f'    logs                      {cluster.dir}'] if options.keep else []), sep='\n', flush=True)
    return result


def main() -> None:
    parser = argparse.ArgumentParser(prog='bench-major-upgrade', description=__doc__, epilog='BUILD=DIR selects the binaries.')
    parser.add_argument('--gigabytes', type=float, nargs='+', help='the size per member (default: 1 10, or 1 with --tables)')
    parser.add_argument('--tables', type=int, default=LARGE_TABLES, help='the number of tables, such as 50000')
    parser.add_argument('--option', action='append', default=[], help='for patronictl upgrade, such as --option=--copy-replicas')
    parser.add_argument('--keep', action='store_true', help='keep the logs')
    options = parser.parse_args()
    if os.geteuid():
        parser.error('this benchmark requires root')
    if options.tables < LARGE_TABLES:
        parser.error(f'--tables must be at least {LARGE_TABLES}')
    sizes = options.gigabytes or ([1, 10] if options.tables == LARGE_TABLES else [1])
    sandbox = Sandbox('upgrade-programs.', password='')
    try:
        sandbox.stage_binaries()
        with multiprocessing.get_context('spawn').Pool(1, maxtasksperchild=1) as pool:
            first, *others = [pool.apply(measure, (Result(size, options.tables), sandbox.dir / 'bin', options)) for size in sizes]
    except Failed as problem:
        sys.exit(f'FAILED: {problem}')
    finally:
        sandbox.clean()
    for other in others:
        print(f'{other.gigabytes:g} GB compared with {first.gigabytes:g} GB: '
              f'write downtime {other.downtime / first.downtime - 1:+.0%}, '
              f'first failover candidate {other.candidate / first.candidate - 1:+.0%}; target: 20%')


if __name__ == '__main__':
    main()
