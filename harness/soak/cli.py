"""Runs real clusters under random, overlapping operator actions, faults and slowness. See docs/dev/soak.md.

Exit status: 0 if all runs have passed, 1 after a bug in the product or an incomplete run, 2 after an error of the harness, a
skipped overload or a usage error.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import json
import random
import re
import signal
import sys
import tempfile
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from lab import Failed, kubernetes

from . import benchmarks, tables
from .actions import ACTIONS
from .campaign import describe, run_plans, run_processes
from .cluster_setup import PATRONI, TESTED
from .comparison import Comparison
from .deployment import check_requirements
from .outcome import FAILED, HARNESS_ERROR, INCOMPLETE, SKIPPED, Outcome
from .plan import DCS_TYPES, Plan
from .programs import Programs
from .reduction import reduce
from .worker import work


def _prepare(options: argparse.Namespace) -> tuple[Programs, Path]:
    check_requirements()
    programs = Programs.from_options(options)
    output = options.output.resolve() if options.output else Path(tempfile.mkdtemp(prefix='soak-results.'))
    is_reused = getattr(options, 'in_this_process', False) or getattr(options, 'resume', False)
    if not is_reused and output.exists() and any(output.iterdir()):
        raise Failed(f'the directory "{output}" is not empty')
    print(f'Results: {output}', flush=True)
    return programs, output


def _exit_status(outcomes: Iterable[Outcome]) -> int:
    verdicts = {outcome.verdict for outcome in outcomes}
    return 1 if verdicts & {FAILED, INCOMPLETE} else 2 if verdicts & {HARNESS_ERROR, SKIPPED} else 0


def _run_campaign(options: argparse.Namespace, plans: Callable[[Path, list[Outcome]], Iterable[tuple[Path, Plan]]]) -> int:
    (programs, output), outcomes = _prepare(options), list[Outcome]()
    runs = ((directory, plan, programs) for directory, plan in plans(output, outcomes))
    try:
        with contextlib.closing(run_plans(runs, options.jobs, options.keep)) as results:
            for directory, outcome in results:
                outcomes.append(outcome)
                print(describe(directory, outcome, programs), flush=True)
                (output / 'coverage.md').write_text(tables.coverage(outcomes))
    except KeyboardInterrupt:
        print(f'Interrupted. {tables.summary(Outcome.load_all(output))}')
        raise
    if not outcomes:
        raise Failed('no seed allows the selected actions')
    print(tables.overloads({TESTED: outcomes}) + tables.summary(outcomes))
    return _exit_status(outcomes)


def _run(options: argparse.Namespace) -> int:
    draw = Plan.draw_overload if options.overload else Plan.draw

    def plans(output: Path, outcomes: list[Outcome]) -> Iterator[tuple[Path, Plan]]:
        for seed in options.seeds or itertools.count(random.randrange(10**6, 10**9)):
            if not options.seeds and sum(outcome.seconds for outcome in outcomes) > options.hours * 3600:
                return
            if not (plan := draw(seed, options.episodes, options.only, options.dcs)).episodes:
                print(f'Seed {seed}: its setup allows none of the selected actions')
                continue
            yield output / str(seed), plan

    return _run_campaign(options, plans)


def _compare(options: argparse.Namespace) -> int:
    if not options.patroni:
        raise Failed('the comparison requires --patroni')
    programs, output = _prepare(options)
    seeds = options.seeds or random.sample(range(10**6, 10**9), 10)
    draw = Plan.draw_overload if options.overload else Plan.draw_portable
    plans = [draw(seed, options.episodes, options.only, options.dcs) for seed in seeds]
    if not (plans := [plan for plan in plans if plan.episodes]):
        raise Failed('no seed allows the selected actions on both products')
    comparison = Comparison(programs, output, options.jobs)
    differences = comparison.run(plans)
    report = comparison.report(differences)
    (output / 'comparison.md').write_text(report + '\n')
    print(report)
    return int(any(not difference.explanation for difference in differences)) or _exit_status(comparison.binding_outcomes)


def _replay(options: argparse.Namespace) -> int:
    plan = Plan.load(options.plan)
    return _run_campaign(
        options, lambda output, _: [(output / f'replay-{number}', plan) for number in range(1, options.times + 1)]
    )


def _reduce(options: argparse.Namespace) -> int:
    plan, outcome = Plan.load(options.directory / 'plan.json'), Outcome.load(options.directory)
    findings = [finding for finding in outcome.findings if finding.kind == options.kind] if options.kind else outcome.failures
    if not findings:
        raise Failed(f'the run in "{options.directory}" has no such failure')
    if not findings[0].episode:
        raise Failed('the failure occurred before the first step, so there is nothing to reduce')
    (programs, output), numbers, kind = _prepare(options), itertools.count(1), findings[0].kind

    def first_failing(plans: Sequence[Plan]) -> Plan | None:
        attempts = ((output / f'attempt-{next(numbers)}', plan, programs) for plan in plans for _ in range(options.times))
        with contextlib.closing(run_plans(attempts, options.jobs)) as results:
            for directory, result in results:
                if any(finding.kind == kind and finding.is_failure for finding in result.findings):
                    print(f'{kind} also occurs in {directory}', flush=True)
                    return Plan.load(directory / 'plan.json')
        return None

    original = replace(plan, episodes=plan.episodes[: findings[0].episode])
    if (smallest := reduce(original, first_failing)) == original:
        print(f'{kind} did not occur with fewer steps. If it is rare, increase --times.')
        return 0
    smallest.save(options.directory / 'reduced.json')
    print(f'Steps for {kind}, saved as {options.directory}/reduced.json:')
    for number, steps in enumerate(smallest.episodes, 1):
        print(f'  Episode {number}: {", ".join(map(str, steps))}')
    return 0


def _report(options: argparse.Namespace) -> int:
    campaigns = {str(path): Outcome.load_all(path) for path in options.directories}
    if empty := [path for path, outcomes in campaigns.items() if not outcomes]:
        raise Failed(f'"{empty[0]}" contains no results')
    print(tables.overloads(campaigns), end='')
    print(tables.comparison(campaigns) if len(campaigns) > 1 else tables.summary(*campaigns.values()))
    return 0 if len(campaigns) > 1 else _exit_status(*campaigns.values())


def _benchmark(options: argparse.Namespace) -> int:
    programs, output = _prepare(options)
    cases = list(itertools.product(options.dcs, options.mode, options.action))
    if options.in_this_process:
        options.dcs, options.mode, options.action = cases[0]
        benchmarks.measure(options, programs, output)
        return 0
    if 'kubernetes' in options.dcs:
        kubernetes.install()
    shared = [
        f'--{name.replace("_", "-")}={getattr(options, name)}'
        for name in ('trials', 'seconds', 'ttl', 'loop_wait', 'silence', 'writers')
    ]
    # Each trial of `reboot` has a cluster of its own, so that the products can alternate.
    is_reboot, products = options.benchmark == 'reboot', {TESTED: programs}
    if is_reboot and options.patroni:
        products[PATRONI] = replace(programs, directories={TESTED: programs.directories[PATRONI]})
    seeds = range(options.seed, options.seed + (options.trials if is_reboot else 1))
    commands, labels = [], {}
    for seed, (dcs, mode, action), product in itertools.product(seeds, cases, products):
        directory = output / (f'{dcs}-{mode}-{action}' + (f'-{product}-{seed}' if is_reboot else ''))
        directory.mkdir(parents=True, exist_ok=True)
        labels[directory] = {'Product': product} if is_reboot else {}
        commands.append(
            (
                directory,
                [
                    'benchmark',
                    options.benchmark,
                    '--in-this-process',
                    f'--output={directory}',
                    f'--dcs={dcs}',
                    f'--mode={mode}',
                    f'--action={action}',
                    f'--seed={seed}',
                    *shared,
                    *products[product].arguments,
                ],
            )
        )
    statuses, rows, outcomes = dict(run_processes(commands, options.jobs)), [], []
    for directory, _ in commands:
        if statuses[directory]:
            outcomes.append(Outcome(options.seed, '', errors=[(directory / 'harness.log').read_text()]))
        else:
            outcomes.append(Outcome.load(directory))
            rows.append(json.loads((directory / 'row.json').read_text()) | labels[directory])
        for problem in [*outcomes[-1].failures, *outcomes[-1].errors]:
            print(f'{directory}: {problem}')
    if rows := benchmarks.summarize_reboots(rows) if is_reboot else rows:
        print(tables.table(list(rows[0]), [list(row.values()) for row in rows]))
    return _exit_status(outcomes)


def _worker(options: argparse.Namespace) -> int:
    work(options.directory, Programs.from_options(options))
    return 0


def _seeds(text: str) -> list[int]:
    if not re.fullmatch(r'\d+(-\d+)?(,\d+(-\d+)?)*', text):
        raise argparse.ArgumentTypeError(f'"{text}" is not a list of seeds, such as 1-20,33')
    ranges = [[int(end) for end in part.split('-', 1)] for part in text.split(',')]
    if any(ends[0] > ends[-1] for ends in ranges):
        raise argparse.ArgumentTypeError(f'"{text}" contains an empty range')
    return list(dict.fromkeys(seed for ends in ranges for seed in range(ends[0], ends[-1] + 1)))


def _hours(text: str) -> float:
    if not re.fullmatch(r'\d*\.?\d+', text):
        raise argparse.ArgumentTypeError(f'"{text}" is not a number of hours')
    return float(text)


def _positive(text: str) -> int:
    if not text.isdigit() or int(text) < 1:
        raise argparse.ArgumentTypeError(f'"{text}" is not a positive integer')
    return int(text)


def _some_of(choices: Collection[str]) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        if unknown := set(text.split(',')) - set(choices):
            raise argparse.ArgumentTypeError(f'"{min(unknown)}" is not one of {", ".join(choices)}')
        return list(dict.fromkeys(text.split(',')))

    return parse


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog='soak', description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(required=True, metavar='COMMAND')

    def command(name: str, function: Callable[[argparse.Namespace], int], summary: str) -> argparse.ArgumentParser:
        subparser = commands.add_parser(name, help=summary, description=summary)
        subparser.set_defaults(function=function)
        if function is not _report:
            Programs.add_options(subparser)
            subparser.add_argument(
                '--output', type=Path, metavar='DIR', help='the directory for the results (default: a new one)'
            )
            subparser.add_argument('--jobs', type=_positive, default=3, help='clusters that run at once (default: 3)')
        if function in (_run, _replay):
            subparser.add_argument('--keep', action='store_true', help='also keep the logs of runs that pass')
        return subparser

    run = command('run', _run, 'run the plans of given or random seeds')
    run.add_argument(
        '--hours', type=_hours, default=1, help='without --seeds, start no run after this many cluster hours (default: 1)'
    )
    compare = command('compare', _compare, 'run the same plans on the build and on Patroni, and fail where the build is worse')
    compare.add_argument(
        '--resume', action='store_true', help='keep the finished runs in --output, which must be of these builds'
    )
    for one in (run, compare):
        one.add_argument('--seeds', type=_seeds, help='such as 1-20,33 (default: random seeds)')
        one.add_argument('--dcs', choices=DCS_TYPES, default='etcd3', help='the DCS (default: etcd3)')
        one.add_argument('--episodes', type=_positive, default=6, help='episodes per seed (default: 6)')
        one.add_argument('--overload', action='store_true', help='draw only overload: resource limits and pauses')
        one.add_argument('--only', type=_some_of(ACTIONS), default=(), metavar='ACTIONS', help='some of: ' + ', '.join(ACTIONS))
    replay = command('replay', _replay, 'run a saved plan')
    replay.add_argument('plan', type=Path)
    replay.add_argument('--times', type=_positive, default=1, help='number of runs (default: 1)')
    reduction = command('reduce', _reduce, "remove the steps that a run's first failure does not need")
    reduction.add_argument('directory', type=Path)
    reduction.add_argument('--kind', help='reduce to the first finding of this kind instead')
    reduction.add_argument('--times', type=_positive, default=1, help='attempts per variant, for a rare failure (default: 1)')
    command('report', _report, 'summarize one directory of results, or compare several').add_argument(
        'directories', type=Path, nargs='+'
    )
    benchmark = command('benchmark', _benchmark, 'measure one fault on a cluster per DCS, mode and action')
    benchmark.add_argument(
        'benchmark',
        choices=benchmarks.BENCHMARKS,
        help='reboot is for the actions power-loss and power-cut, and alternates between --build and --patroni',
    )
    for name, choices, default in (
        ('dcs', ('etcd3', 'embedded', 'kubernetes'), 'etcd3'),
        ('mode', benchmarks.MODES, 'quorum'),
        ('action', ACTIONS, 'kill-node'),
    ):
        benchmark.add_argument(f'--{name}', type=_some_of(choices), default=default, help=f'comma-separated (default: {default})')
    for name, number, meaning in (
        ('trials', 10, 'repetitions'),
        ('seconds', 8, 'duration of each fault, or of false-alarms'),
        ('ttl', 30, 'ttl'),
        ('loop-wait', 10, 'loop_wait'),
        ('writers', 1, 'clients per server'),
        ('seed', 1, 'seed for the timing of the faults'),
    ):
        benchmark.add_argument(f'--{name}', type=_positive, default=number, help=f'{meaning} (default: {number})')
    benchmark.add_argument('--silence', type=int, default=0, help="sealed_failover_silence (default: the product's default)")
    benchmark.add_argument('--in-this-process', action='store_true', help=argparse.SUPPRESS)
    command('worker', _worker, 'internal: the process of one run').add_argument('directory', type=Path)
    return parser


def main() -> int:
    options = _parser().parse_args()

    def interrupt(*_: object) -> None:
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        raise KeyboardInterrupt

    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, interrupt)
    try:
        return int(options.function(options))
    except KeyboardInterrupt:
        return 130
    except (Failed, OSError) as error:
        print(f'soak: {error}', file=sys.stderr)
        return 2
