"""The promotion, the demotion and failures of the standby cluster."""

import json
import time

from lab.wait import poll, wait_until

from ..cluster import SCOPE, Cluster, Result
from ..cluster_setup import Setup
from .registry import FAULT, OPERATOR, Context, action


def _has_standby_cluster(setup: Setup) -> bool:
    return setup.has_standby_cluster


def _standby(context: Context) -> Cluster:
    assert context.system.standby
    return context.system.standby


def _timeout(context: Context) -> int:
    """The seconds for a change of role, which can have to wait for a failed node."""
    return context.cluster.setup.failover_timeout * (3 if 'kill-standby-node' in context.planned else 1)


def _promote(context: Context, cluster: Cluster) -> bool:
    def commits() -> bool:
        if (cluster.read_key('config') or {}).get('standby_cluster'):
            cluster.control(['promote-cluster', SCOPE, '--force'], timeout=_timeout(context))
        primary = cluster.primary
        return primary is not None and primary.query('UPDATE accounts SET balance = balance + 1 WHERE id % 100 = 0') is not None

    if not poll(commits, _timeout(context), 1):
        context.system.report('failed-promotion', f'the standby cluster acknowledged no commit within {_timeout(context)} s')
        return False
    return True


def _checks_source(cluster: Cluster) -> bool:
    """Patroni and earlier releases lack the option."""
    return '--no-data-loss' in cluster.control(['promote-cluster', '--help']).output


def _promote_without_loss(context: Context, cluster: Cluster) -> Result:
    return cluster.control(['promote-cluster', SCOPE, '--no-data-loss'], timeout=_timeout(context))


def _demote(context: Context, cluster: Cluster, source: Cluster) -> None:
    options = [f'--{name.replace("_", "-")}={value}' for name, value in source.as_source.items()]
    cluster.control(['demote-cluster', SCOPE, '--force', *options], timeout=_timeout(context))
    # The command requires a leader.
    if not (cluster.read_key('config') or {}).get('standby_cluster'):
        cluster.control(['edit-config', SCOPE, '--force', '--quiet', '-s', f'standby_cluster={json.dumps(source.as_source)}'])
    if not poll(lambda: not cluster.primary, _timeout(context), 0.3):
        context.system.report('no-effect', 'the demoted cluster still has a primary')


@action(OPERATOR, weight=8, requires=lambda setup: setup.has_standby_cluster and setup.uses_rewind)
def standby_drill(context: Context) -> None:
    """Promote the standby cluster while the primary cluster keeps running, write to it, and demote it again."""
    standby = _standby(context)
    context.span.target = ', '.join(node.name for node in standby.nodes)
    for node in standby.nodes:
        node.has_clients = False
    if _checks_source(standby) and _promote_without_loss(context, standby).status == 0:
        context.system.report('failed-promotion', '--no-data-loss accepted a source that was not demoted')
    if _promote(context, standby):
        time.sleep(min(context.seconds, 10))
    _demote(context, standby, source=context.cluster)
    for node in standby.nodes:
        node.has_clients = not node.is_primary


@action(OPERATOR, weight=3, requires=_has_standby_cluster, runs_alone=True)
def site_switchover(context: Context) -> None:
    """Exchange the roles of the two clusters as the manual describes. No commit may be lost."""
    system, old, new = context.system, context.cluster, _standby(context)

    def has_caught_up() -> bool:
        positions = [node.query('SELECT pg_last_wal_replay_lsn()') for node in system.nodes]
        return all(position and position == positions[0] for position in positions)

    _demote(context, old, source=new)
    is_checked = _checks_source(new)
    if not is_checked and not poll(has_caught_up, _timeout(context), 0.5):
        system.report('failed-promotion', 'the two clusters did not reach the same LSN after the demotion')
        _promote(context, old)
        return
    system.cluster, system.standby = new, old
    if is_checked and (result := _promote_without_loss(context, new)).status != 0:
        system.report('failed-promotion', f'--no-data-loss failed after the demotion: {result.output[-400:]}')
    if system.consumer:
        system.consumer.cluster = new
    _promote(context, new)
    # An earlier backup of the DCS has the previous role.
    wait_until('etcd has a backup', new.etcd.back_up, 120)


@action(FAULT, weight=3, requires=_has_standby_cluster)
def kill_standby_node(context: Context) -> None:
    """A node of the standby cluster loses power, and possibly its DCS does too and returns later."""
    standby = _standby(context)
    node, context.span.is_disruptive = context.affect(context.random.choice(standby.nodes)), False
    includes_dcs = context.random.random() < 0.3 and 'standby-drill' not in context.planned
    with standby.dcs_down(standby.dcs_hosts if includes_dcs else []):
        with node.kept_down, node.isolated():
            node.lose_power(commits_journal=True)
            context.wait()
        time.sleep(10 if includes_dcs else 0)
