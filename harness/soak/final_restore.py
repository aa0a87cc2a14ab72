"""Checks at the end of a run that the backups and the archive can reproduce the data."""

import time

from lab.wait import poll

from .checkers.durability import stored_ids
from .cluster import SCOPE
from .history import LOCAL_ROWS, ROWS
from .system import System


def check_restore(system: System) -> None:
    """Restore the cluster to a time while clients are writing, and compare it with the rows from before and after."""
    cluster, history = system.cluster, system.history
    if not (primary := cluster.primary):
        return
    # A restore is refused until the key of a member that was removed in the last episode has expired.
    removed = [node.name for node in cluster.hosts if not node.is_member]
    poll(lambda: not any(name in cluster.control(['list', SCOPE]).output.split() for name in removed), 2 * cluster.setup.ttl, 1)
    before = stored_ids(primary, (ROWS, LOCAL_ROWS))
    with primary.session(60) as session:
        ((target,),) = session.query('SELECT clock_timestamp()')
    since = history.now
    time.sleep(2)
    later = {write.id for write in list(history.writes) if write.sent > since}
    system.workload.stop()
    result = cluster.control(['restore', SCOPE, '--to', target, '--force'])
    primary = next((node for node in cluster.nodes if node.query('SELECT NOT pg_is_in_recovery()') == [['t']]), None)
    if result.status != 0 or not primary:
        system.report('wrong-restore', f'the restore to {target} failed: {result.output[-500:]}')
        return
    restored = stored_ids(primary, (ROWS, LOCAL_ROWS))
    if before - restored or later & restored:
        system.report(
            'wrong-restore',
            f'the restore lacks {len(before - restored)} earlier rows, and has {len(later & restored)} later rows',
            primary,
        )
