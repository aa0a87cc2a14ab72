"""Major upgrades, and the cancellation of an upgrade or a restore."""

from lab.wait import poll

from ..cluster import SCOPE
from ..cluster_setup import Setup
from .registry import OPERATOR, Context, Skipped, action


def _is_upgradable(setup: Setup) -> bool:
    """Debian 12's pgBackRest does not support the newest PostgreSQL, and logical slots do not survive an upgrade from 15."""
    return not (setup.uses_newest_postgres or setup.is_mixed or setup.has_backups or setup.has_consumer)


@action(OPERATOR, weight=0, requires=_is_upgradable, is_portable=False)
def upgrade(context: Context) -> None:
    """Upgrade to the newest PostgreSQL. Once that has succeeded, the product refuses the command."""
    newest = context.cluster.newest_postgres
    if not newest:
        raise Skipped('the newest PostgreSQL is not installed')
    version = newest.parent.name

    def is_upgraded() -> bool:
        primary = context.cluster.primary
        rows = primary.query('SHOW server_version') if primary else None
        return not rows or rows[0][0].startswith(f'{version}.')

    if context.control('upgrade', version, SCOPE, '--bin-dir', newest, '--force').status == 0:
        context.require_effect('the primary runs the old version', is_upgraded)


@action(OPERATOR, weight=0, requires=lambda setup: setup.has_backups or _is_upgradable(setup), is_portable=False)
def abort(context: Context) -> None:
    """Cancel the restore or the upgrade of this episode, at a random moment."""
    kind = 'restore' if context.cluster.setup.has_backups else 'upgrade'

    def step() -> str:
        return str((context.cluster.read_key(kind) or {}).get('step'))

    awaited = context.random.choice(['prepare', 'stop', 'convert'])
    if kind not in context.planned or not poll(lambda: step() == awaited, 30, 0.1):
        raise Skipped(f'no {kind} has reached the step {awaited}')
    context.control(kind, SCOPE, '--abort')
