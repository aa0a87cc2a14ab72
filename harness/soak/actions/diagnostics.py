"""Checks that the product's statements about the cluster are true."""

import json
import math
import time

from lab.wait import poll

from ..cluster import SCOPE
from ..history import ROWS
from ..node import Node
from .registry import FAULT, OPERATOR, Context, Skipped, action

# A problem must have existed for this many seconds before `why` is required to report it.
DETECTION_TIME = 15


def _is_known(context: Context, node: Node, moment: float) -> bool:
    """Whether the DCS can have had a trace of the member since `moment`. A restored DCS has none of an agent that is down."""
    spans = [span for span in context.other_spans if span.affects(node.name) and (span.end or math.inf) > moment]
    return not any(span.action == 'add-member' or context.episode_includes('restore-dcs') for span in spans)


@action(OPERATOR, weight=1.5, is_portable=False)
def why(context: Context) -> None:
    """Run `why` repeatedly while the other steps of the episode take effect."""
    history, end = context.history, context.history.now + min(context.seconds, 30)
    while True:
        start = history.now
        is_reassuring = 'No action needed' in context.cluster.control(['why', SCOPE]).output
        time.sleep(3)
        if is_reassuring and not history.writes_between(start - DETECTION_TIME, history.now, ROWS):
            context.system.report(
                'false-reassurance',
                f'no commit was acknowledged for {DETECTION_TIME} s',
                context.system.leader_at(context.history.now),
            )
            return
        stale = [
            node
            for node in context.cluster.replicas
            if context.system.workload.received_at.get(node.name, 0) < start - DETECTION_TIME
            and not history.has_event(node.name, 'stopped writing', start - DETECTION_TIME)
            and _is_known(context, node, start - DETECTION_TIME)
        ]
        if is_reassuring and stale:
            context.system.report('false-reassurance', f'{stale[0].name} received no WAL for {DETECTION_TIME} s', stale[0])
            return
        if history.now > end:
            return


@action(FAULT, weight=0.7, is_portable=False, runs_alone=True)
def fail_after_ready(context: Context) -> None:
    """If `ready` passes, the cluster must accept commits without the selected node."""
    if context.control('ready', SCOPE).status != 0:
        raise Skipped(context.span.outcome)
    node, timeout = context.affect(context.node), 2 * context.cluster.setup.ttl + 30
    with node.kept_down, node.isolated():
        node.kill()
        killed = context.history.now
        if not poll(lambda: context.history.has_committed_since(killed), timeout):
            context.system.report(
                'false-readiness',
                f'no commit was acknowledged for {timeout} s after {node.name} failed',
                context.system.leader_at(context.history.now),
            )


@action(FAULT, weight=0, is_portable=False, runs_alone=True)
def drill(context: Context) -> None:
    """`patronictl drill` compares a failover or a switchover with its own forecast."""
    context.span.target = context.random.choice(['failover', 'switchover'])
    output = context.cluster.control(['drill', context.span.target, SCOPE, '--force', '-f', 'json']).output
    if 'Drill not started' in output:
        raise Skipped('the drill was refused')
    report, _ = json.JSONDecoder().raw_decode(output[output.index('{') :])
    for surprise in report['surprises']:
        context.system.report('wrong-forecast', f'{context.span.target} drill: {surprise}')
