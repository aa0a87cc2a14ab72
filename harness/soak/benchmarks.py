"""The benchmarks of docs/performance.md. Each repeats one fault on a cluster, with the soak test's clients and checkers."""

from __future__ import annotations

import argparse
import contextlib
import json
import random
import statistics
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from lab import Failed
from lab.kubernetes import pod_names
from lab.network import Impairment
from lab.wait import wait_until

from .checkers import Period
from .cluster import SCOPE
from .cluster_setup import MemberSetup, Setup
from .history import LOCAL_ROWS, ROWS
from .outcome import Outcome
from .programs import Programs
from .run import Run, running
from .schedule import REPLICA, Step
from .worker import record

MODES: dict[str, dict[str, object]] = {
    'off': {},
    'on': {'synchronous_mode': True},
    'quorum': {'synchronous_mode': 'quorum'},
    'always': {'sealed_failover': 'always'},
}
Row = dict[str, object]


def _spread(values: Sequence[float]) -> str:
    return f'{statistics.median(values):.1f} s ({max(values):.1f})' if values else ''


def _safety(run: Run) -> Row:
    findings = run.history.findings
    return {
        'Split-brain': sum(finding.kind == 'split-brain' for finding in findings),
        'Commits': len(run.history.writes_between(0, run.history.now, ROWS)),
        'Lost': sum(finding.count for finding in findings if finding.kind == 'lost-commits'),
    }


def _play(run: Run, step: Step) -> Period:
    if not run.play([step]):
        raise Failed('the cluster did not recover')
    return run.periods[-1]


def _downtime(run: Run, start: float, end: float) -> float:
    return max(after - before for before, after in run.history.gaps(start, end, minimum=0))


def _wait_for_successors(run: Run) -> None:
    """A sealed failover is possible only when the leader has listed the replicas. Patroni has no `ready` command."""

    def is_ready() -> bool:
        if not run.cluster.is_python:
            return run.cluster.control(['ready', SCOPE]).status == 0
        routes = ['sync', 'quorum'] if run.cluster.setup.settings.get('synchronous_mode') else ['replica']
        return any(node.request(route)[0] == 200 for node in run.cluster.replicas for route in routes)

    wait_until('the cluster is ready for a failover', is_ready, 120, 1)


def failover(run: Run, options: argparse.Namespace, generator: random.Random) -> Row:
    """Apply one action to the primary repeatedly."""
    downtimes, last_writes, first_writes = [], [], []
    for _ in range(options.trials):
        _wait_for_successors(run)
        period = _play(run, Step(options.action, options.seconds, delay=generator.uniform(1, 1 + options.loop_wait)))
        span = period.spans[0]
        downtimes.append(_downtime(run, span.start, period.end))
        local_writes = run.history.writes_between(span.start, period.end, LOCAL_ROWS)
        if elsewhere := [write.acknowledged - span.start for write in local_writes if write.term.member != span.target]:
            first_writes.append(min(elsewhere))
            last_writes.append(
                max((write.sent - span.start for write in local_writes if write.term.member == span.target), default=0)
            )
    return {
        'Trials': options.trials,
        'Failovers': len(first_writes),
        'Write downtime': _spread(downtimes),
        'Last write on the old primary': _spread([max(0, time) for time in last_writes]),
        'First write on the new primary': _spread(first_writes),
        **_safety(run),
    }


def standby_failure(run: Run, options: argparse.Namespace, generator: random.Random) -> Row:
    """Apply one action to a synchronous standby repeatedly."""
    downtimes = []
    for _ in range(options.trials):
        _wait_for_successors(run)
        standbys = [node.request('sync')[0] == 200 or node.request('quorum')[0] == 200 for node in run.cluster.replicas]
        if True not in standbys:
            raise Failed('the cluster has no synchronous standby')
        delay = generator.uniform(1, 1 + options.loop_wait)
        period = _play(run, Step(options.action, options.seconds, delay=delay, target=REPLICA, replica=standbys.index(True)))
        downtimes.append(_downtime(run, period.spans[0].start, period.end))
    return {'Trials': options.trials, 'Write downtime': _spread(downtimes), **_safety(run)}


def reboot(run: Run, options: argparse.Namespace, generator: random.Random) -> Row:
    """Apply one action to the primary once, and time the first commit after the hosts start. See `summarize_reboots`."""
    _wait_for_successors(run)
    # A cluster that has been running for a while has no unsynced configuration files.
    for node in run.nodes:
        node.disk.sync()
    delay = generator.uniform(1, 1 + options.loop_wait)
    period = _play(run, Step(options.action, options.seconds, delay=delay, seed=generator.randrange(1 << 30)))
    old_term = run.history.writes_between(0, period.spans[0].start, ROWS)[-1].term
    commits = [write for write in run.history.writes_between(period.start, period.end, ROWS) if write.term != old_term]
    if not commits or not period.primary:
        raise Failed(f'the action "{options.action}" did not restart or replace the primary')
    return {
        # A failover can finish while the old leader is still down.
        'First commit': max(0, min(write.acknowledged for write in commits) - min(span.end for span in period.spans)),
        'Write downtime': _downtime(run, period.spans[0].start, period.end),
        'Leader': period.primary.name + (' (same)' if period.primary.name == old_term.member else ' (new)'),
        **_safety(run),
    }


def summarize_reboots(rows: Sequence[dict[str, Any]]) -> list[Row]:
    """Merge the trials of each case into one row, with the median and the range of each time."""

    def median_and_range(values: Sequence[float]) -> str:
        return f'{statistics.median(values):.1f} s ({min(values):.1f} to {max(values):.1f})'

    keys, cases = ('DCS', 'Mode', 'Action', 'Product'), defaultdict(list)
    for row in rows:
        cases[tuple(row[key] for key in keys)].append(row)
    return [
        {
            **dict(zip(keys, case, strict=True)),
            'Trials': len(trials),
            **{name: median_and_range([trial[name] for trial in trials]) for name in ('First commit', 'Write downtime')},
            'Leader': ', '.join(f'{count} x {name}' for name, count in Counter(trial['Leader'] for trial in trials).items()),
            **{name: sum(trial[name] for trial in trials) for name in ('Split-brain', 'Commits', 'Lost')},
        }
        for case, trials in cases.items()
    ]


def false_alarms(run: Run, options: argparse.Namespace, generator: random.Random) -> Row:
    """Restart replicas on a bad network. No member may be promoted."""
    history, network = run.history, run.cluster.network
    start, restarts = history.now, 0
    with contextlib.ExitStack() as stack:
        for address in network.addresses:
            stack.enter_context(network.impaired(Impairment(address, delay=0.2, loss=0.05)))
        while history.now < start + options.seconds:
            _play(
                run,
                Step(
                    generator.choice(['kill-agent', 'stop-agent', 'restart']),
                    generator.uniform(0, 5),
                    delay=generator.uniform(5, 20),
                    target=REPLICA,
                    replica=generator.randrange(2),
                ),
            )
            restarts += 1
    if promotions := sum(event.name == 'new timeline' and event.time > start for event in history.events):
        run.system.report('needless-failover', f'{promotions} members were promoted')
    return {
        'Minutes': f'{(history.now - start) / 60:.0f}',
        'Replica restarts': restarts,
        'Promotions': promotions,
        'Longest write stall': f'{_downtime(run, start, history.now):.1f} s',
        **_safety(run),
    }


def forecasts(run: Run, options: argparse.Namespace, generator: random.Random) -> Row:
    """Change settings at random, make the leader fail or run `patronictl drill`, and compare the result with the forecast."""
    cluster, correct, refused = run.cluster, 0, 0
    for _ in range(options.trials):
        settings = {
            'ttl': generator.choice([25, 30]),
            'loop_wait': generator.choice([1, 2, 5]),
            'retry_timeout': 5,
            'sealed_failover': generator.random() < 0.7,
        }
        barred = generator.choice([None, None, *cluster.replicas])
        for node in cluster.nodes:
            node.configuration['tags'] = {'nofailover': node is barred, 'nosync': node is barred}
            node.write_configuration()
            node.request('reload', 'POST', {})
        cluster.nodes[0].request('config', 'PATCH', settings)
        leader = _play(run, Step('why', delay=11)).primary
        assert leader
        known = len(run.history.findings)
        if generator.random() < 1 / 3:
            for surprise in _crash(run, leader.name):
                run.system.report('wrong-forecast', f'after the failure of {leader.name}, {surprise}')
        elif not _play(run, Step('drill', seed=generator.randrange(1 << 30))).spans:
            refused += 1
            continue
        correct += not any(finding.kind == 'wrong-forecast' for finding in run.history.findings[known:])
    return {'Drills': options.trials - refused, 'As forecast': correct, 'Refused': refused}


def _crash(run: Run, leader: str) -> list[str]:
    forecast = json.loads(run.cluster.control(['what-if', leader, 'dies', '-f', 'json']).output)
    longest, lost_before = forecast.get('seconds_without_writes', {'most': 0})['most'], _safety(run)['Lost']
    period = _play(run, Step('kill-node', longest + 3))
    problems = {
        'another member became the leader': period.primary
        and period.primary.name not in (forecast['next_leaders'] + forecast['next_leaders_if_ahead'] or [leader]),
        'the failover took longer': forecast['next_leaders'] and _downtime(run, period.start, period.end) > longest,
        'commits were lost': _safety(run)['Lost'] != lost_before and not forecast['bytes_lost']['at_most'],
    }
    return [text for text, is_true in problems.items() if is_true]


BENCHMARKS: dict[str, Callable[[Run, argparse.Namespace, random.Random], Row]] = {
    'failover': failover,
    'standby-failure': standby_failure,
    'reboot': reboot,
    'false-alarms': false_alarms,
    'forecasts': forecasts,
}


def measure(options: argparse.Namespace, programs: Programs, directory: Path) -> None:
    """Measure one DCS, mode and action, and save the row and the outcome."""
    settings = {
        'ttl': options.ttl,
        'loop_wait': options.loop_wait,
        'retry_timeout': (options.ttl - options.loop_wait) // 2,
        **MODES[options.mode],
        **({'sealed_failover_silence': options.silence} if options.silence else {}),
    }
    # On Kubernetes, a member must have the name of its pod.
    setup = Setup(tuple(map(MemberSetup, pod_names(3))), settings, options.dcs, int(options.dcs != 'embedded'))
    outcome = Outcome(options.seed, str(setup))
    with running(setup, programs, options.seed, directory, interval=0.03, writers=options.writers) as run:
        try:
            if not run.start():
                raise Failed(str(run.history.findings[-1]))
            row = BENCHMARKS[options.benchmark](run, options, random.Random(options.seed))
        finally:
            record(run, outcome, directory)
            outcome.save(directory)
    action = {'Action': options.action} if options.benchmark in ('failover', 'standby-failure', 'reboot') else {}
    (directory / 'row.json').write_text(json.dumps({'DCS': options.dcs, 'Mode': options.mode, **action, **row}))
