"""An operator's commands, each with the check of its effect."""

import contextlib
import math
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator

from lab.wait import poll

from ..cluster import SCOPE
from ..node import POSTGRES, Node
from .registry import ACTIONS, FAULT, OPERATOR, SLOWNESS, Context, Skipped, action

# A stop waits for the faults of its episode.
STOP_TIMEOUT = 300


def _change_leader(context: Context, *arguments: object) -> bool:
    """Return whether the command has reported a new leader."""
    output = context.control(*arguments, SCOPE, '--force').output
    if re.search(r'failed, details: 4\d\d|^Error: Member .* (already|does not exist)', output, re.MULTILINE):
        context.span.is_disruptive = False
    if found := re.search(r'(?:Successfully (?:switched|failed) over to|(?:Switched|Failed) over to) "([^"]+)"', output):
        # Success means that the member has the leader lock. Its promotion follows, unless another step prevents that.
        node, start = context.cluster.node(found[1]), context.span.start
        poll(lambda: context.history.has_event(node.name, 'new timeline', start) or context.is_last_step, 150, 0.3)
        if not any(span.is_disruptive or span.target == node.name and span.category == SLOWNESS for span in context.other_spans):
            context.require_event(node, 'new timeline')
    return bool(found)


@action(OPERATOR, weight=4)
def switchover(context: Context) -> None:
    candidate = ['--candidate', context.affect(context.replica).name] if context.random.random() < 0.6 else []
    cluster, leader = context.cluster, context.system.leader_at(context.span.start)
    listed = cluster.synchronous_standbys() if cluster.setup.is_synchronous and context.is_undisturbed else None
    eligible = [
        node
        for node in ([context.replica] if candidate else cluster.replicas)
        if 'nofailover' not in node.tags and (listed is None or node.name in listed)
    ]
    # A bulk write can exceed maximum_lag_on_failover.
    if _change_leader(context, 'switchover', *candidate) or not eligible or context.episode_includes('bulk-write'):
        return
    # A switchover must not stop the primary for a replica whose replay is blocked.
    has_stopped = context.history.has_event(leader.name, 'shutdown request', context.span.start)
    context.expect_success(not has_stopped and all(_was_replay_blocked(context, node) for node in eligible), leader, *eligible)


def _was_replay_blocked(context: Context, node: Node) -> bool:
    """Whether a query of the harness has held its lock for the last retry_timeout, apart from the command's own latency."""
    start, end = context.history.now - context.cluster.setup.settings.get('retry_timeout', 10), context.history.now - 2
    queries = [span for span in context.other_spans if span.action == 'long-query' and span.has_run and span.affects(node.name)]
    return all(any(span.start < moment < (span.end or math.inf) for span in queries) for moment in (start, end))


@action(OPERATOR, weight=0.7)
def failover(context: Context) -> None:
    context.span.is_disruptive = True
    _change_leader(context, 'failover', '--candidate', context.affect(context.replica).name)


@action(OPERATOR, weight=2.5)
def restart(context: Context) -> None:
    node = context.affect(context.node)
    if context.expect_success('Success: restart' in context.control('restart', SCOPE, node.name, '--force').output, node):
        context.require_event(node, 'server start')


@action(OPERATOR, is_portable=False)
def rolling_restart(context: Context) -> None:
    command = 'restart', SCOPE, '--rolling', '--timeout', 60 + context.cluster.setup.slowness.restart_time, '--force'
    result = context.control(*command)
    # The manual specifies that a configuration change stops the command, and that a repetition continues it.
    for _ in range(context.planned.count('edit-config')):
        if context.episode_includes('edit-config') and 'the PostgreSQL settings have changed' in result.output:
            result = context.control(*command)
    # In strict mode, a pair cannot restart without blocking commits, so the manual specifies a refusal. A cascading or
    # nosync replica cannot confirm commits.
    possible = [node for node in context.cluster.nodes
                if not any(node.configuration['tags'].get(tag) for tag in ('nosync', 'replicatefrom'))]
    if context.cluster.setup.is_strict and len(possible) <= 2 and 'only possible synchronous standby' in result.output:
        return
    if context.expect_success(result.status == 0, *context.cluster.nodes):
        # The command does not restart a member that is absent from the DCS.
        is_complete = not any(span.is_disruptive or span.action in ('stop-agent', 'add-member') for span in context.other_spans)
        for node in context.cluster.nodes if is_complete else []:
            context.require_event(node, 'server start')


@action(OPERATOR)
def reload(context: Context) -> None:
    """The configuration checker verifies the effect."""
    node = context.affect(context.node)
    with context.system.configuration_lock:
        context.system.reloaded.discard(node.name)
        node.configuration['postgresql']['parameters']['temp_buffers'] += 1
        node.write_configuration()
        output = context.control('reload', SCOPE, node.name, '--force').output
        if context.expect_success('Reload request received' in output, node):
            context.system.reloaded.add(node.name)


@action(OPERATOR, weight=2)
def reinit(context: Context) -> None:
    node = context.affect(context.replica)
    # No base backup includes a file with this prefix.
    marker = node.data / f'pgsql_tmp.soak{context.random.randrange(1 << 30)}'
    with contextlib.suppress(OSError):
        marker.touch()
        # The file remains if the command is refused, and pg_rewind fails on a file that it cannot overwrite.
        shutil.chown(marker, 'postgres')
    # With --wait, Patroni's command waits indefinitely for a member that has failed.
    wait = ['--wait'] if not context.cluster.is_python and node.is_tested and context.random.random() < 0.7 else []
    output = context.control('reinit', SCOPE, node.name, '--force', *wait).output
    context.expect_success('Success: reinitialize' in output, node)
    if 'Reinitialize is completed' in output:
        context.require_effect(f'{node.name} has kept its data directory', lambda: not marker.exists(), node)


@action(OPERATOR, weight=3.5)
def edit_config(context: Context) -> None:
    """Change a parameter that needs a reload, one that needs a restart, or the kind of synchronous replication."""
    changes: list[tuple[list[str], object]] = [
        (['postgresql', 'parameters', 'work_mem'], context.random.randrange(2000, 9000)),
        (['postgresql', 'parameters', 'max_connections'], context.random.randrange(40, 75)),
        (['synchronous_mode'], context.random.choice(['on', 'quorum'])),
    ]
    setup = context.cluster.setup
    # A standby cluster would have to raise max_connections first.
    ((path, value),) = context.random.choices(changes, [4, 0 if setup.has_standby_cluster else 4, setup.is_synchronous])

    def is_stored() -> bool:
        stored: object = context.cluster.read_key('config')
        if stored is None or context.episode_includes('restore-dcs'):
            return True
        for name in path:
            stored = stored.get(name) if isinstance(stored, dict) else None
        return stored == value or (stored is True and value == 'on')

    context.span.target = f'{path[-1]}={value}'
    with context.system.configuration_lock:
        result = context.control('edit-config', SCOPE, '--force', '--quiet', '-s', f'{".".join(path)}={value}')
        if context.expect_success(result.status == 0):
            context.require_effect('the DCS does not have the new value', is_stored)


def _can_resume_unattended(context: Context) -> bool:
    """If at most one agent exits and nothing else fails, the replicas must detect a primary that runs without its agent."""
    failures = [
        name
        for name in context.planned
        if ACTIONS[name].category == FAULT or name in ('stop-agent', 'remove-member', 'slow-link', 'restore-dcs')
    ]
    return failures in ([], ['stop-agent'], ['kill-agent'])


@action(OPERATOR, weight=1.5)
def pause(context: Context) -> None:
    def is_stored() -> bool:
        stored = context.cluster.read_key('config')
        return stored is None or bool(stored.get('pause')) or context.episode_includes('restore-dcs', 'pause')

    def is_resume_declined() -> bool:
        """An operator heeds a warning about split-brain, as the manual requires, but a script does not."""
        answer = '' if _can_resume_unattended(context) else 'n\n'
        with context.system.configuration_lock:
            context.span.outcome = ''
            return 'Aborting resume' in context.control('resume', SCOPE, answer=answer).output

    with context.system.configuration_lock:
        if context.expect_success('Success: cluster management is paused' in context.control('pause', SCOPE).output):
            context.require_effect('the DCS does not have the setting', is_stored)
    context.wait()
    # If the cluster is still in maintenance mode after the last step, the recovery resumes it.
    poll(lambda: not is_resume_declined() or context.is_last_step, STOP_TIMEOUT, 5)


@contextlib.contextmanager
def agent_stopped(context: Context) -> Iterator[None]:
    """Stop the selected agent as a service manager does, and start it again at the end."""
    with (node := context.affect(context.node)).kept_down:
        try:
            status = node.signal_agent(signal.SIGTERM).wait(STOP_TIMEOUT + context.cluster.setup.slowness.restart_time)
        except subprocess.TimeoutExpired:
            context.system.report('command-hangs', f'the agent of {node.name} did not exit after SIGTERM', node)
            node.kill()
        else:
            context.span.outcome = f'exit status {status}'
            # If no replica has all WAL, the leader keeps its lock. An ordinary failover follows when the lock expires.
            context.span.is_disruptive = context.cluster.read_text('leader') in (None, node.name)
            if status == 0 and not context.episode_includes('pause', 'restore-dcs', 'kill-agent'):
                context.require_effect(f'PostgreSQL still runs on {node.name}', lambda: not node.processes(POSTGRES), node)
        yield


@action(OPERATOR, weight=2)
def stop_agent(context: Context) -> None:
    if not context.node.is_agent_running:
        raise Skipped('the agent is not running')
    with agent_stopped(context):
        context.wait()
