"""Crashes of the primary that last until another member has taken over."""

from __future__ import annotations

import contextlib
import random
import time
from typing import NamedTuple

from lab.wait import poll

from ..node import Node
from .registry import FAULT, Context, Skipped, action

MOMENTS = ANY_MOMENT, CAUGHT_UP, AHEAD = 'at any moment', 'with all WAL replicated', 'with unreplicated WAL'
RETURNS = TO_LEADER, WITHOUT_DCS, WITHOUT_LEADER = 'to a leader', 'without the DCS', 'without a leader'
# The processes that are frozen before the crash: those that write WAL, or those that send it.
FROZEN = {CAUGHT_UP: '^postgres: (?!.*walsender)', AHEAD: '^postgres: .*walsender'}


class Crash(NamedTuple):
    """`failure` is the action as which the checkers treat the crash."""

    failure: str
    moment: str
    returns: str

    @staticmethod
    def draw(generator: random.Random) -> Crash:
        return Crash(
            generator.choices(['kill-node', 'power-loss'], [3, 1])[0],
            generator.choices(MOMENTS, [1, 2, 3])[0],
            generator.choices(RETURNS, [3, 3, 1])[0],
        )


def _keep_down(context: Context, stack: contextlib.ExitStack, failure: str, node: Node) -> None:
    """Crash the node. It starts again when the stack is closed."""
    stack.enter_context(context.part(failure)).affect(node)
    stack.enter_context(node.kept_down)
    stack.enter_context(node.isolated())
    if failure == 'power-loss':
        node.lose_power(commits_journal=context.random.random() < 0.5)
    else:
        node.kill()


@action(FAULT, weight=1.5)
def crash_primary(context: Context) -> None:
    """The node returns half of the scheduled time after the promotion. The DCS or the leader can return later."""
    cluster, crash = context.cluster, Crash.draw(context.random)
    if not (node := cluster.primary) or not cluster.replicas:
        raise Skipped('there is no primary with a replica')
    context.affect(node)
    context.span.outcome = f'{crash.failure} {crash.moment}, returns {crash.returns}'
    with contextlib.ExitStack() as obstacle:
        with contextlib.ExitStack() as down:
            with node.freezing(lambda: node.processes(FROZEN[crash.moment]) if crash.moment in FROZEN else []):
                time.sleep(2 + 2 * cluster.setup.slowness.lag)
                _keep_down(context, down, crash.failure, node)
            successor = poll(
                lambda: next((other for other in cluster.nodes if other is not node and other.is_primary), None),
                cluster.setup.failover_timeout,
                0.3,
            )
            time.sleep(context.seconds / 2)
            if crash.returns == WITHOUT_DCS:
                partition = obstacle.enter_context(context.part('partition'))
                partition.affect(node)
                partition.span.peers = [host.name for host in cluster.dcs_hosts]
                obstacle.enter_context(node.isolated([host.address for host in cluster.dcs_hosts]))
            elif crash.returns == WITHOUT_LEADER and successor:
                _keep_down(context, obstacle, 'kill-node', successor)
                poll(lambda: cluster.read_text('leader') != successor.name, cluster.setup.ttl + 5, 0.3)
        if crash.returns != TO_LEADER:
            # An agent that starts waits for the DCS before it starts PostgreSQL.
            time.sleep(cluster.setup.reconnection_time + context.seconds)
