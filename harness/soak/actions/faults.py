"""Failures of processes, hosts, links and disks."""

import contextlib
import signal
import time
from collections.abc import Sequence

from lab.processes import send_signal
from lab.wait import poll

from ..cluster import SCOPE
from ..host import Host
from ..node import POSTGRES
from .registry import FAULT, Context, Skipped, action


@action(FAULT, weight=3)
def kill_agent(context: Context) -> None:
    with (node := context.affect(context.node)).kept_down:
        node.signal_agent(signal.SIGKILL).wait()
        context.wait()


@action(FAULT, weight=2)
def kill_postgres(context: Context) -> None:
    """Kill the postmaster, or a process whose exit makes the postmaster run crash recovery."""
    node = context.affect(context.node)
    if not (pids := node.postmasters() if context.random.random() < 0.7 else node.processes('^postgres: .*background writer')):
        raise Skipped('PostgreSQL is not running')
    send_signal(pids[0], signal.SIGKILL)


@action(FAULT, weight=2)
def kill_node(context: Context) -> None:
    """A host without power does not reset its connections either."""
    with (node := context.affect(context.node)).kept_down, node.isolated():
        node.kill()
        context.wait()


@action(FAULT, weight=0.7)
def kill_copy(context: Context) -> None:
    """Wait for a base backup, a rewind or pgBackRest, and kill that program or its agent."""
    pattern = r'^\S*(pg_basebackup|pg_rewind|pgbackrest.* (backup|restore))\b'
    found = poll(
        lambda: [(node, pids[0]) for node in context.cluster.nodes if (pids := node.processes(pattern))], context.seconds
    )
    if not found:
        raise Skipped('no copy was made')
    node, pid = found[0]
    with context.affect(node).kept_down:
        if context.random.random() < 0.5:
            send_signal(pid, signal.SIGKILL)
        else:
            node.signal_agent(signal.SIGKILL).wait()


@action(FAULT)
def freeze_agent(context: Context) -> None:
    node = context.affect(context.node)
    with node.freezing(lambda: [node.agent.pid] if node.agent and node.is_agent_running else []):
        context.wait()


@action(FAULT)
def freeze_postgres(context: Context) -> None:
    node = context.affect(context.node)
    with node.freezing(lambda: node.processes(POSTGRES)):
        context.wait()


@action(FAULT)
def freeze_node(context: Context) -> None:
    with (node := context.affect(context.node)).frozen, node.isolated():
        context.wait()


@action(FAULT)
def isolate_node(context: Context) -> None:
    with context.affect(context.node).isolated():
        context.wait()


@action(FAULT, weight=1.2)
def partition(context: Context) -> None:
    """Separate a node from the DCS, from the other members, or from one of them."""
    node = context.affect(context.node)
    others = [other for other in context.cluster.nodes if other is not node]
    groups: list[Sequence[Host]] = [context.cluster.dcs_hosts, *([others, [context.random.choice(others)]] if others else [])]
    _separate(context, node, context.random.choice(groups))


@action(FAULT, weight=0)
def partition_from_dcs(context: Context) -> None:
    _separate(context, context.affect(context.node), context.cluster.dcs_hosts)


@action(FAULT, weight=0)
def partition_from_members(context: Context) -> None:
    node = context.affect(context.node)
    _separate(context, node, [other for other in context.cluster.nodes if other is not node])


def _separate(context: Context, node: Host, hosts: Sequence[Host]) -> None:
    context.span.peers = [host.name for host in hosts]
    context.span.outcome = 'from ' + ', '.join(context.span.peers)
    with node.isolated([host.address for host in hosts]):
        context.wait()


def _dcs_hosts(context: Context) -> list[Host]:
    hosts = context.cluster.dcs_hosts
    chosen = context.random.sample(hosts, context.random.randint(1, len(hosts)))
    context.span.target = ', '.join(host.name for host in chosen)
    return chosen


@action(FAULT, weight=2.5)
def kill_dcs(context: Context) -> None:
    with context.cluster.dcs_down(_dcs_hosts(context)):
        context.wait()


@action(FAULT, weight=2)
def freeze_dcs(context: Context) -> None:
    """Freeze etcd members or the API server, or isolate them while they keep running."""
    is_frozen = context.random.random() < 0.5
    with contextlib.ExitStack() as stack:
        for host in _dcs_hosts(context):
            stack.enter_context(host.frozen if is_frozen else host.isolated())
        context.wait()


@action(FAULT, weight=0.6)
def lose_disk(context: Context) -> None:
    node = context.affect(context.node)
    if context.episode_includes('restore-dcs') or not any(
        other is not node and (other.is_primary or other.is_streaming) and 'nofailover' not in other.tags
        for other in context.cluster.nodes
    ):
        raise Skipped('no other member could become the leader')
    with node.kept_down, node.isolated():
        node.kill()
        node.erase_disk()
        context.wait()


@action(FAULT, weight=0, requires=lambda setup: setup.has_backups and not setup.has_consumer)
def lose_wal(context: Context) -> None:
    """Make the primary remove WAL that a stopped replica needs. The replica must get it from the repository."""
    node, primary = context.affect(context.replica), context.cluster.primary
    with node.kept_down:
        node.kill()
        context.wait()
        statements = ["SELECT pg_logical_emit_message(false, 'soak', ''), pg_switch_wal()"] * 40 + [
            'SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) FROM pg_replication_slots WHERE NOT active',
            'SELECT pg_sleep(5)',
            'CHECKPOINT',
        ]
        if not primary or any(primary.query(sql) is None for sql in statements):
            raise Skipped('the primary does not respond')


@action(FAULT, weight=0.7)
def fill_disk(context: Context) -> None:
    with context.affect(context.node).disk.full:
        context.wait()


@action(FAULT, weight=0.7)
def remove_file(context: Context) -> None:
    """A cleaner removes a file that the agent has written and can write again. That is no reason for a failover."""
    node, context.span.is_disruptive = context.affect(context.node), False
    path = context.random.choice([node.dir / 'pgpass', node.data / 'patroni.dynamic.json'])
    try:
        path.unlink()
    except OSError as error:
        raise Skipped(str(error)) from error
    context.span.outcome = path.name


@action(FAULT, weight=0, runs_alone=True)
def veto_promotion(context: Context) -> None:
    """The primary's node fails while `pre_promote` fails on every member. Each must then stay out of the election for `ttl`."""
    nodes, ttl = context.cluster.nodes, context.cluster.setup.ttl
    attempts = {node: node.dir / f'vetoes-{context.span.episode}' for node in nodes}

    def configure(is_vetoed: bool) -> None:
        for node in nodes:
            script = f'echo >> {attempts[node]}; false' if is_vetoed else 'true'
            node.configuration['postgresql']['pre_promote'] = f'sh -c "{script}"'
            node.write_configuration()
            if is_vetoed or node is not primary:
                context.control('reload', SCOPE, node.name, '--force')

    configure(is_vetoed=True)
    with (primary := context.affect(context.cluster.primary or context.node)).kept_down, primary.isolated():
        primary.kill()
        poll(lambda: any(path.exists() for path in attempts.values()), 2 * ttl)
        time.sleep(ttl / 2)
        for node, path in attempts.items():
            if path.exists() and (count := path.stat().st_size) > 1:
                context.system.report('no-backoff', f'{node.name} ran pre_promote {count} times in {ttl / 2:.0f} s', node)
        configure(is_vetoed=False)
    if not any(path.exists() for path in attempts.values()):
        # The action is not skipped, because the checkers have to take the primary's failure into account.
        context.span.outcome = 'no member ran pre_promote'


@action(FAULT, weight=0)
def unfence(context: Context) -> None:
    """Remove every safeguard from an isolated primary. A run with this action must report split-brain."""
    node = context.affect(context.cluster.primary or context.node)
    with node.kept_down, node.isolated():
        spared = node.processes(POSTGRES)
        node.signal_agent(signal.SIGSTOP)
        for pid in set(node.processes()) - set(spared):
            send_signal(pid, signal.SIGKILL)
        poll(lambda: any(other.is_primary for other in context.cluster.nodes if other is not node), 4 * context.cluster.setup.ttl)
        time.sleep(3)
        node.kill()
