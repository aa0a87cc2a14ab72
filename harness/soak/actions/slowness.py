"""Delays that stand in for a large or busy database."""

import contextlib
import time

from lab.network import Impairment

from ..node import Node
from .registry import SLOWNESS, Context, Skipped, action


def _stall_process(context: Context, node: Node, title: str) -> None:
    with context.affect(node).freezing(lambda: node.processes(f'^postgres: .*{title}')) as frozen:
        context.wait()
    if not frozen:
        raise Skipped(f'no {title} process was running')


@action(SLOWNESS, weight=3)
def stall_receiver(context: Context) -> None:
    _stall_process(context, context.replica, 'walreceiver')


@action(SLOWNESS, weight=1.5)
def stall_replay(context: Context) -> None:
    _stall_process(context, context.replica, 'startup')


@action(SLOWNESS, weight=1.5, requires=lambda setup: setup.is_slow)
def replay_backlog(context: Context) -> None:
    """The replica receives WAL as usual, but replays it more slowly than the workload writes it."""
    with context.affect(context.replica).slow_replay:
        context.wait()


@action(SLOWNESS, weight=1.5)
def stall_checkpointer(context: Context) -> None:
    """Checkpoints and shutdowns take long."""
    _stall_process(context, context.node, 'checkpointer')


@action(SLOWNESS, weight=1.5)
def stall_disk(context: Context) -> None:
    with context.affect(context.node).disk.stalled:
        context.wait()


@action(SLOWNESS, weight=3)
def stall_storage(context: Context) -> None:
    """The storage that all members share stalls. The replicas notice it first."""
    with contextlib.ExitStack() as stack:
        for node in reversed(context.roles):
            stack.enter_context(stack.enter_context(context.part('stall-disk')).affect(node).disk.stalled)
            time.sleep(context.random.uniform(0, 1))
        context.wait()


@action(SLOWNESS, weight=1.5, requires=lambda setup: setup.uses_archive)
def stall_archive(context: Context) -> None:
    assert context.system.archive
    with context.system.archive.stalled:
        context.wait()


@action(SLOWNESS)
def stall_session(context: Context) -> None:
    """One session does not react to signals, as in a slow commit."""
    node = context.affect(context.node)
    try:
        with node.session(10) as session:
            ((pid,),) = session.query('SELECT pg_backend_pid()')
            with node.freezing(lambda: [each for each in node.processes() if each == int(pid)]):
                context.wait()
    except OSError as error:
        raise Skipped(str(error)) from error


@action(SLOWNESS, weight=0.4)
def stall_log(context: Context) -> None:
    with context.affect(context.node).log_disk.stalled:
        context.wait()


@action(SLOWNESS)
def throttle_disk(context: Context) -> None:
    disk, end = context.affect(context.node).disk, context.history.now + context.seconds
    while context.history.now < end:
        with disk.stalled:
            time.sleep(context.random.uniform(0.3, 2))
        time.sleep(0.1)


@action(SLOWNESS)
def slow_link(context: Context) -> None:
    address = context.affect(context.node).address
    impairment = context.random.choice(
        [Impairment(address, delay=0.2, loss=0.05), Impairment(address, delay=1), Impairment(address, bandwidth=100_000)]
    )
    context.span.outcome = (
        f'delay {impairment.delay} s, loss {impairment.loss:.0%}, {impairment.bandwidth or "unlimited"} bytes/s'
    )
    with context.cluster.network.impaired(impairment):
        context.wait()


@action(SLOWNESS)
def slow_login(context: Context) -> None:
    with context.affect(context.node).overriding('pre_auth_delay', context.random.choice([1, 3, 8])):
        context.wait()


@action(SLOWNESS)
def slow_start(context: Context) -> None:
    """A postmaster that is launched during this step starts only at its end."""
    with context.affect(context.node).held['postgres']:
        context.wait()


@action(SLOWNESS)
def slow_copy(context: Context) -> None:
    """A base backup, rewind, backup or restore that begins during this step lasts until its end."""
    node = context.affect(context.node)
    with node.held['pg_basebackup'], node.held['pg_rewind'], node.held['pgbackrest']:
        context.wait()
