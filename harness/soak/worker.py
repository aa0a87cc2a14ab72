"""Runs the plan in a directory and saves the results there. Each run needs a process of its own."""

import json
import time
import traceback
from pathlib import Path

from .checkers.contents import check_integrity, check_rows
from .final_restore import check_restore
from .history import ROWS
from .outcome import EpisodeFigures, Outcome
from .plan import Plan
from .programs import Programs
from .run import Run, running
from .safeguards import downtime_by_safeguard, wildcard_seconds
from .schedule import PAUSES
from .timeline import as_svg, as_text


def work(directory: Path, programs: Programs) -> None:
    plan = Plan.load(directory / 'plan.json')
    setup = programs.adapt(plan.setup)
    outcome = Outcome(plan.seed, str(setup), setup.is_mixed, is_overloaded=setup.is_overloaded)
    try:
        with running(setup, programs, plan.seed, directory) as run:
            try:
                outcome.has_stopped_early = not (
                    run.start() and all(run.play(episode, plan.has_fixed_roles) for episode in plan.episodes)
                )
                if run.periods:
                    check_rows(run.system, has_recovered=not outcome.has_stopped_early)
                if not outcome.has_stopped_early:
                    check_integrity(run.system)
                    if setup.has_backups:
                        check_restore(run.system)
            finally:
                record(run, outcome, directory)
    except KeyboardInterrupt:
        outcome.has_stopped_early = True
    except Exception:  # noqa: BLE001
        outcome.errors.append(traceback.format_exc())
    outcome.save(directory)


def record(run: Run, outcome: Outcome, directory: Path) -> None:
    history = run.history
    run.classify_findings()
    outcome.started_at, outcome.seconds, outcome.longest_delay = time.time() - history.now, history.now, run.logs.longest_delay
    for span in history.spans:
        span.end = span.end or history.now
    # The lists are copied, because the cleanup makes the unfinished steps of an interrupted run fail.
    outcome.spans, outcome.findings, outcome.errors = list(history.spans), list(history.findings), list(run.errors)
    outcome.episodes = [
        EpisodeFigures(
            period.end - period.start,
            sum(end - start for start, end in history.gaps(period.start, period.end)),
            len(history.writes_between(period.start, period.end, ROWS)),
            downtime_by_safeguard(history, period.start, period.end, run.cluster.setup),
            wildcard_seconds(history, period.start, period.end),
            history.count_kills(period.start, period.end),
            history.count_leader_changes(period.start, period.end),
            any(span.end - span.start > run.cluster.setup.silence for span in period.steps(*PAUSES)),
        )
        for period in run.periods
    ]
    (directory / 'timeline.txt').write_text(as_text(history, outcome))
    (directory / 'timeline.svg').write_text(as_svg(history, outcome, [node.name for node in run.nodes]))
    with (directory / 'history.jsonl').open('w') as file:
        for entry in [
            *(event._asdict() for event in history.events + history.messages),
            *(write._asdict() for write in history.writes),
        ]:
            print(json.dumps(entry, ensure_ascii=False), file=file)
