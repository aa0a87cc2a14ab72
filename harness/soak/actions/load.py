"""Occasional work in addition to the constant workload."""

from ..history import ROWS
from ..node import Node
from .registry import LOAD, Context, Skipped, action


def _primary(context: Context) -> Node:
    if not (primary := context.cluster.primary):
        raise Skipped('there is no primary')
    return context.affect(primary)


@action(LOAD)
def long_transaction(context: Context) -> None:
    """With more than 64 subtransactions, a replica that starts admits no sessions until the transaction has ended."""
    node, workload = _primary(context), context.system.workload
    try:
        with node.session(90) as session:
            session.query('BEGIN' + '; SAVEPOINT s; INSERT INTO bulk VALUES (1)' * context.random.choice([0, 70]))
            write = workload.insert(node, session, ROWS)
            context.wait()
            sent = context.history.now
            session.query('COMMIT')
            context.history.writes.append(write._replace(sent=sent, acknowledged=context.history.now, standby_names=None))
    except OSError as error:
        context.span.outcome = str(error)


@action(LOAD, weight=2)
def long_query(context: Context) -> None:
    """Hold a lock on a replica that blocks the replay of the workload's DDL."""
    try:
        with context.affect(context.replica).session(30) as session:
            session.query('BEGIN; SELECT count(*) FROM lookup')
            context.wait()
    except OSError as error:
        raise Skipped(str(error)) from error


@action(LOAD)
def bulk_write(context: Context) -> None:
    """Write more WAL than wal_keep_size retains, or a part of that."""
    rows = context.random.choice([2000, 6000, 16000])
    if (
        _primary(context).query(f"INSERT INTO bulk SELECT repeat('x', 1500) FROM generate_series(1, {rows}); TRUNCATE bulk", 90)
        is None
    ):
        context.span.outcome = 'failed'
