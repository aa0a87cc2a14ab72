"""Upgrade random clusters under writes and faults, and compare every member with the acknowledged transactions."""

import argparse
import multiprocessing
import os
import sys
from collections.abc import Iterator
from functools import partial

from lab.sandbox import Sandbox

from .cluster import postgres_directory
from .scenario import Scenario, control_scenario, random_scenario
from .trial import Outcome, run_trial

# A run in which fewer seeds link has mostly tested base backups.
LINKING_SHARE = 0.5


def parse_seeds(text: str) -> list[int]:
    ranges = [part.split('-') for part in text.split(',')]
    return [seed for bounds in ranges for seed in range(int(bounds[0]), int(bounds[-1]) + 1)]


def run_trials(scenarios: list[Scenario], jobs: int, keeps_logs: bool) -> Iterator[Outcome]:
    for version in {version for scenario in scenarios for version in (scenario.old, scenario.new)}:
        postgres_directory(version)
    sandbox = Sandbox('upgrade-programs.', password='')
    try:
        sandbox.stage_binaries()
        run = partial(run_trial, programs=sandbox.dir / 'bin', keeps_logs=keeps_logs)
        with multiprocessing.get_context('spawn').Pool(jobs, maxtasksperchild=1) as pool:
            for outcome in pool.imap_unordered(run, scenarios):
                print(f'seed {outcome.scenario.seed} {"FAILED" if outcome.problem else "passed"} in {outcome.seconds:.0f} s; '
                      f'linked: {" ".join(outcome.linked) or "none"}; copied: {" ".join(outcome.copied) or "none"}; '
                      f'{outcome.scenario}', *filter(None, (outcome.problem, outcome.directory)), sep='\n    ', flush=True)
                yield outcome
    finally:
        sandbox.clean()


def judge_control(outcomes: list[Outcome]) -> bool:
    has_passed = all(one.has_wrong_data and 'pg3' in one.linked and 'on pg3:' in one.problem for one in outcomes)
    print('The control passed: the comparison detected the lagging replica that linked.' if has_passed
          else 'The control FAILED: the lagging replica must link, and the comparison must find its data wrong.')
    return has_passed


def judge_seeds(outcomes: list[Outcome]) -> bool:
    failed = sorted(one.scenario.seed for one in outcomes if one.problem)
    linking = sum(bool(one.linked) for one in outcomes)
    linked, copied = sum(len(one.linked) for one in outcomes), sum(len(one.copied) for one in outcomes)
    print(f'{len(outcomes) - len(failed)} of {len(outcomes)} seeds passed. In {linking} seeds, {linked} replicas linked. '
          f'{copied} replicas took a base backup.')
    if failed:
        print(f'FAILED: seeds {",".join(map(str, failed))}')
    # A few selected seeds can all have a good reason not to link.
    is_meaningful = len(outcomes) < 5 or linking >= LINKING_SHARE * len(outcomes)
    if not is_meaningful:
        print(f'FAILED: a replica must link in at least {LINKING_SHARE:.0%} of the seeds')
    return is_meaningful and not failed


def main() -> int:
    parser = argparse.ArgumentParser(prog='test-major-upgrades', description=__doc__, epilog='BUILD=DIR selects the binaries.')
    parser.add_argument('--seeds', type=parse_seeds, help='such as 7 or 1-20,31 (default: 1-50, and 1 for the control)')
    parser.add_argument('--jobs', type=int, default=1, help='the number of clusters that run at the same time')
    parser.add_argument('--control', action='store_true', help="falsify a lagging replica's control data, and require wrong data")
    parser.add_argument('--list', action='store_true', help='only print the scenarios')
    parser.add_argument('--keep', action='store_true', help='keep the logs of the seeds that pass, too')
    options = parser.parse_args()
    seeds = options.seeds or ([1] if options.control else range(1, 51))
    scenarios = [(control_scenario if options.control else random_scenario)(seed) for seed in seeds]
    if options.list:
        print(*(f'seed {scenario.seed}: {scenario}' for scenario in scenarios), sep='\n')
        return 0
    if os.geteuid():
        parser.error('this test requires root')
    outcomes = list(run_trials(scenarios, options.jobs, options.keep))
    return int(not (judge_control if options.control else judge_seeds)(outcomes))


if __name__ == '__main__':
    sys.exit(main())
