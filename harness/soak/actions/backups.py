"""Backups and restores of the database and of the DCS."""

import math
import re

from lab.wait import poll

from ..cluster import SCOPE
from ..cluster_setup import Setup
from .registry import OPERATOR, Context, Skipped, action


def _has_backups(setup: Setup) -> bool:
    return setup.has_backups


@action(OPERATOR, weight=1.5, requires=_has_backups, is_portable=False)
def backup(context: Context) -> None:
    def labels() -> set[str]:
        return {path.parent.name for path in context.cluster.dir.glob('volatile/repository/**/backup.manifest')}

    before = labels()
    if context.expect_success(context.control('backup', 'now', SCOPE).status == 0):
        context.require_effect('the repository has no new backup', lambda: labels() - before)


@action(OPERATOR, weight=1.5, requires=_has_backups, is_portable=False)
def restore(context: Context) -> None:
    """Restore to a point between two commits, and then possibly undo the restore."""
    name, primary = f'point{context.random.randrange(1 << 30)}', context.cluster.primary
    statements = [
        f"INSERT INTO sentinels VALUES ('{name} before')",
        f"SELECT pg_create_restore_point('{name}')",
        f"INSERT INTO sentinels VALUES ('{name} after')",
    ]
    if not primary or any(primary.query(sql) is None for sql in statements):
        raise Skipped('no primary accepts commits')

    def require_sentinels(*expected: str) -> None:
        def sentinels() -> list[list[str]] | None:
            node = context.cluster.primary
            rows = node and node.query(
                f"SELECT array_agg(split_part(value, ' ', 2) ORDER BY value DESC) FROM sentinels WHERE value LIKE '{name} %'"
            )
            return rows or None

        if (rows := poll(sentinels, 60, 0.5)) and re.findall(r'\w+', rows[0][0]) != list(expected):
            context.system.report(
                'no-effect',
                f'restore reported success, but the primary has the rows {rows[0][0]} instead of {", ".join(expected)}',
            )

    def run(*arguments: str) -> bool:
        previous_plan = context.cluster.read_key('restore')
        if context.expect_success(context.control('restore', SCOPE, *arguments, '--force').status == 0):
            context.span.discards_until = context.history.now
            return True
        # A restore can continue after its command has failed.
        plan = context.cluster.read_key('restore')
        if plan is None or (plan != previous_plan and plan.get('step') not in ('failed', 'cancelled')):
            context.span.discards_until = math.inf
        return False

    if run('--to', name):
        require_sentinels('before')
        if context.random.random() < 0.5 and run('--undo'):
            require_sentinels('before', 'after')


@action(OPERATOR, weight=0.6)
def back_up_dcs(context: Context) -> None:
    if not context.cluster.etcd.back_up():
        raise Skipped('etcd does not respond')


@action(OPERATOR, weight=0.6)
def restore_dcs(context: Context) -> None:
    """Replace etcd with its last backup, or with an empty one."""
    if context.episode_includes('lose-disk'):
        raise Skipped('a member has lost its data')
    replace_dcs(context, is_empty=context.random.random() < 0.2 and can_empty_dcs(context))


def can_empty_dcs(context: Context) -> bool:
    """A member without data bootstraps a new database in an empty DCS."""
    return not context.cluster.setup.is_mixed and not {'lose-disk', 'add-member'}.intersection(context.planned)


def replace_dcs(context: Context, is_empty: bool) -> None:
    context.span.target, context.span.is_disruptive = 'empty' if is_empty else 'last backup', True
    # Kubernetes requires that no API server runs while its etcd is restored.
    cluster = context.cluster
    with cluster.dcs_down([cluster.api_server] if cluster.api_server else []):
        cluster.etcd.restore(is_empty)
