"""Adding and removing members."""

from lab.wait import poll

from .commands import agent_stopped
from .registry import OPERATOR, Context, Skipped, action


@action(OPERATOR, weight=2, requires=lambda setup: bool(setup.removable_members))
def add_member(context: Context) -> None:
    """Start a spare node, or one that was removed, with an empty disk."""
    with context.system.configuration_lock:
        if not (node := next((node for node in context.cluster.hosts if not node.is_member), None)):
            raise Skipped('there is no spare node')
        context.affect(node).erase_disk()
        node.is_member = True
        node.start()


@action(OPERATOR, requires=lambda setup: bool(setup.removable_members))
def remove_member(context: Context) -> None:
    """Stop an agent, and retire its node if the cluster commits without it."""
    cluster = context.cluster
    removable = [node for node in [context.node, *context.roles] if node.name in cluster.setup.removable_members]
    if not removable or len(context.roles) < 2:
        raise Skipped('the cluster needs all of its members')
    node = context.affect(removable[0])
    with context.part('stop-agent', node) as part, agent_stopped(part):
        stopped = context.history.now

        def is_dispensable() -> bool:
            return not node.postmasters() and context.history.has_committed_since(stopped)

        # A restored DCS can require the member that it lists.
        if 'restore-dcs' not in context.planned and poll(is_dispensable, cluster.setup.failover_timeout, 0.5):
            node.is_member, context.span.outcome = False, 'removed'
            node.kill()
            cluster.etcd.back_up()
