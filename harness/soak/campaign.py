"""Runs several plans at once, each in a process of its own."""

from __future__ import annotations

import shlex
import shutil
import subprocess
import time
from collections.abc import Generator, Iterable, Iterator, Sequence
from pathlib import Path

from lab import ROOT, kubernetes

from .outcome import PASSED, Outcome
from .plan import Plan
from .programs import Programs

SCRIPT = ROOT / 'scripts/soak'
# The files that remain after a run has passed without any finding.
SUMMARY_FILES = {'plan.json', 'outcome.json', 'timeline.txt', 'timeline.svg'}


def run_processes(commands: Iterable[tuple[Path, Sequence[object]]], jobs: int) -> Iterator[tuple[Path, int]]:
    """Run each command of scripts/soak with its output in a directory. Yield the directories and exit statuses as they exit."""
    waiting, active = iter(commands), dict[Path, subprocess.Popen[bytes]]()
    try:
        while True:
            while len(active) < jobs and (command := next(waiting, None)):
                with (command[0] / 'harness.log').open('w') as log:
                    active[command[0]] = subprocess.Popen(
                        ['setpriv', '--pdeathsig', 'TERM', SCRIPT, *map(str, command[1])],
                        stdout=log,
                        stderr=log,
                        start_new_session=True,
                    )
            if not active:
                return
            time.sleep(0.3)
            for directory in [directory for directory, process in active.items() if process.poll() is not None]:
                yield directory, active.pop(directory).returncode
    finally:
        for process in active.values():
            process.terminate()
        for process in active.values():
            process.wait()


def run_plans(
    plans: Iterable[tuple[Path, Plan, Programs]], jobs: int, keeps_logs: bool = False
) -> Generator[tuple[Path, Outcome], None, None]:
    """Run each plan in its directory, which must not exist."""

    def commands() -> Iterator[tuple[Path, Sequence[object]]]:
        for directory, plan, programs in plans:
            if plan.setup.dcs == 'kubernetes':
                kubernetes.install()
            directory.mkdir(parents=True)
            plan.save(directory / 'plan.json')
            yield directory, ['worker', directory, *programs.arguments]

    for directory, status in run_processes(commands(), jobs):
        if not (directory / 'outcome.json').exists():
            plan = Plan.load(directory / 'plan.json')
            error = f'the run exited with status {status}: {(directory / "harness.log").read_text()}'
            Outcome(plan.seed, str(plan.setup), errors=[error]).save(directory)
        outcome = Outcome.load(directory)
        if outcome.verdict == PASSED and not outcome.findings and not keeps_logs:
            for path in [path for path in directory.iterdir() if path.name not in SUMMARY_FILES]:
                shutil.rmtree(path) if path.is_dir() else path.unlink()
        yield directory, outcome


def describe(directory: Path, outcome: Outcome, programs: Programs) -> str:
    """Return one line for a run that has passed. Otherwise add the episodes that failed, and the command that repeats the run."""
    lines = [f'Seed {outcome.seed}: {outcome.verdict} after {outcome.seconds:.0f} s']
    lines += [f'  at {finding.time:.0f} s: {finding}' for finding in outcome.findings if not finding.excuse]
    if outcome.verdict == PASSED:
        return '\n'.join(lines)
    if (directory / 'timeline.txt').exists():
        episodes = (directory / 'timeline.txt').read_text().split('\n\n')
        lines += [episodes[0].splitlines()[0], *(text.rstrip() for text in episodes[1:] if ' !!! ' in text)]
    if outcome.longest_delay > 3:
        lines.append(f'The host was overloaded: the harness got no CPU time for up to {outcome.longest_delay:.0f} s.')
    repeat = shlex.join([str(SCRIPT), 'replay', f'{directory}/plan.json', *programs.arguments])
    return '\n'.join([*lines, *outcome.errors, f'Logs: {directory}', f'Repeat: {repeat}', ''])
