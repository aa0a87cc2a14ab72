"""Major upgrades, and the cancellation of an upgrade or a restore."""

import time

from lab.wait import poll

from ..cluster import SCOPE
from .registry import OPERATOR, Context, Skipped, action


@action(OPERATOR, weight=2, requires=lambda setup: setup.is_upgradable, is_portable=False)
def upgrade(context: Context) -> None:
    """Upgrade to the newest PostgreSQL."""
    newest = context.cluster.newest_postgres
    if not newest:
        raise Skipped('the newest PostgreSQL is not installed')
    version = newest.parent.name

    def primary_version() -> str | None:
        primary = context.cluster.primary
        rows = primary.query('SHOW server_version') if primary else None
        return str(rows[0][0]) if rows else None

    if (primary_version() or '').startswith(f'{version}.'):
        raise Skipped('the cluster has been upgraded')
    # The rehearsal is refused while a member is down, so an operator repeats it.
    for _ in range(3):
        result = context.control('upgrade', version, SCOPE, '--bin-dir', newest, '--force')
        # An upgrade can continue after its command has failed.
        has_ended = (context.cluster.read_key('upgrade') or {}).get('step') in ('failed', 'cancelled')
        context.span.has_upgraded |= result.status == 0 or not ('Not ready' in result.output or has_ended)
        if not context.episode_includes('prepared-transaction'):
            context.expect_success(result.status == 0)
        if result.status == 0:
            # Another step can have stopped the primary, so the check waits until there is one.
            running = poll(primary_version, 180, 0.5)
            if not (running or '').startswith(f'{version}.'):
                context.system.report('no-effect', f'upgrade reported success, but the version of the primary is {running}')
        if 'Not ready' not in result.output or 'already running' in result.output:
            return
        time.sleep(10)


@action(OPERATOR, weight=0, requires=lambda setup: setup.has_backups or setup.is_upgradable, is_portable=False)
def abort(context: Context) -> None:
    """Cancel the restore or the upgrade of this episode, at a random moment."""
    kind = 'restore' if 'restore' in context.planned else 'upgrade'

    def step() -> str:
        return str((context.cluster.read_key(kind) or {}).get('step'))

    awaited = context.random.choice(['prepare', 'stop', 'convert'])
    if kind not in context.planned or not poll(lambda: step() == awaited, 60, 0.1):
        raise Skipped(f'no {kind} has reached the step {awaited}')
    context.control(kind, SCOPE, '--abort')
