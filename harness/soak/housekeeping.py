"""The steps that the manual requires of an operator after a restore or an upgrade."""

import shutil

from .checkers import Period
from .cluster import SCOPE, Cluster


def clean_up(cluster: Cluster, period: Period) -> None:
    """With tablespaces, the previous data would prevent a reinitialization."""
    if period.includes('restore'):
        cluster.control(['restore', SCOPE, '--delete-previous', '--force'])
    newest = cluster.newest_postgres
    if not (period.includes('upgrade') and period.primary and newest):
        return
    version = newest.parent.name
    if (period.primary.data / 'PG_VERSION').read_text().strip() != version or period.primary.bin_dir.name != 'bin':
        return
    for node in cluster.hosts:
        node.use_postgres(newest)
        tablespaces = [path for path in node.disk.path.glob('mnt/tablespace/PG_*') if not path.match(f'PG_{version}_*')]
        for path in [*node.disk.path.glob('data-old-*'), *tablespaces]:
            shutil.rmtree(path, ignore_errors=True)
        node.disk.sync()
    cluster.control(['reload', SCOPE, '--force'])
