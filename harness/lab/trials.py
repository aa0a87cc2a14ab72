"""Repeated fault trials, measured by the clients and reported as a table with one row per cluster."""
import argparse
import concurrent.futures
import itertools
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Sequence

from . import Failed
from .monitor import MonitoredCluster

DCS_TYPES = ('etcd3', 'embedded', 'kubernetes')


class TrialCluster(MonitoredCluster):
    """A cluster whose clients take their row IDs from `numbers`."""
    # The recovery time is a result, so only a cluster that never recovers is a failure.
    heal_timeout = 600

    def __init__(self, options: argparse.Namespace) -> None:
        super().__init__(options)
        self.numbers = itertools.count(1)

    def rows_since(self, first: int) -> set[int]:
        deadline = time.monotonic() + self.heal_timeout
        while time.monotonic() < deadline:
            if (leader := self.primary()) and (rows := leader.query(f'SELECT id FROM rows WHERE id > {first}', 30)) is not None:
                return {int(row) for row in rows}
        raise Failed('nobody tells the rows')

    def run_row(self, measure: Callable[[], tuple[Sequence[object], bool]], heads: Sequence[str]) -> int:
        """Print the row from `measure` and clean up. Return 1 if the run failed, and 3 if the measured result is unacceptable."""
        keep = True
        try:
            row, acceptable = measure()
            keep = self.options.keep or not acceptable
            print(table([row], heads), flush=True)
            return 0 if acceptable else 3
        except KeyboardInterrupt:
            keep = self.options.keep
            return 130
        except Failed as problem:
            self.report(f'FAILED: {problem}')
            return 1
        finally:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
            self.clean(keep)
            if keep:
                print(self.dir, flush=True)


def overlap_seconds(writes: Iterable[tuple[int, float, float]]) -> float:
    """Return for how long two servers accepted writes, given the port, send time and acknowledgement time of each write.

    A server that accepts another write within one second counts as writable in between.
    """
    spans: list[tuple[int, float, float]] = []
    for port, sent, acknowledged in sorted(writes):
        if spans and spans[-1][0] == port and sent <= spans[-1][2] + 1:
            spans[-1] = (port, spans[-1][1], max(spans[-1][2], acknowledged))
        else:
            spans.append((port, sent, acknowledged))
    return sum(max(0.0, min(a[2], b[2]) - max(a[1], b[1])) for a, b in itertools.combinations(spans, 2) if a[0] != b[0])


def spread(values: Iterable[float | None]) -> str:
    """Format the median and the range of durations."""
    known = [value for value in values if value is not None]
    return f'{statistics.median(known):.1f} s ({min(known):.1f} to {max(known):.1f})' if known else ''


def table(rows: Iterable[Sequence[object]], heads: Sequence[str]) -> str:
    return '\n'.join('| ' + ' | '.join(map(str, row)) + ' |' for row in [heads, ['---'] * len(heads), *rows])


def run_rows(options: argparse.Namespace, cases: Iterable[Sequence[str]], arguments: Callable[[Sequence[str]], list[str]],
             heads: Sequence[str]) -> int:
    """Run this script once per case and merge the tables. Separate processes keep the clients' timings independent."""
    children: list[subprocess.Popen[str]] = []

    def run(case: Sequence[str]) -> list[str]:
        child = subprocess.Popen([sys.executable, sys.argv[0], *arguments(case)], stdout=subprocess.PIPE, text=True)
        children.append(child)
        row = [*case, 'FAILED']
        for line in map(str.strip, child.stdout or ()):
            print(f'{"/".join(case)}: {line}', flush=True)
            if line.startswith('|'):
                row = [cell.strip() for cell in line.strip('|').split('|')]
        child.wait()
        return row
    with concurrent.futures.ThreadPoolExecutor(options.rows_at_once) as pool:
        futures = [pool.submit(run, case) for case in cases]
        try:
            rows = [future.result() for future in futures]
        except KeyboardInterrupt:
            pool.shutdown(wait=False, cancel_futures=True)
            for child in children:
                child.terminate()
            return 130
    print(table(rows, heads), flush=True)
    return 1 if any(child.returncode for child in children) else 0
