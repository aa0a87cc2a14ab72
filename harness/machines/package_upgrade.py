"""A cluster that the last release has created is upgraded with apt, under writes."""
import contextlib
import shutil
from functools import partial

from .checks import expect, healthy, invitation, shows, sql
from .production import mount_backup_volume, rotate, switch_over
from .site import Machine, Site, say, until
from .vip import ApplicationHost, describe

SERVICES = ('patroni', 'patroni-care', 'patroni-vip')


def upgrade(node: Machine) -> None:
    """Installs the package, which must replace every service and leave PostgreSQL running."""
    started, version = sql(node, 'SELECT pg_postmaster_start_time()'), node.run('patroni --version')
    node.run('apt-get install -y /mnt/patroni-swift.deb')
    expect(node.run('patroni --version') != version, f'{node.name} still has {version}')
    for service in SERVICES:
        until(partial(node.run, f'test /proc/$(systemctl show --value -p MainPID {service})/exe -ef /usr/bin/patroni'))
    shows(node, 'patronictl ready', 'can tolerate the failure')
    expect(sql(node, 'SELECT pg_postmaster_start_time()') == started, f'PostgreSQL was restarted on {node.name}')


def package_upgrade(site: Site) -> None:
    if not site.options.earlier_package:
        say('skipped: --earlier-package is not given')
        return
    shutil.copy(site.options.earlier_package, site.shared / 'earlier.deb')
    nodes = pg1, pg2, pg3 = [site.machine(f'pg{number}', number) for number in (1, 2, 3)]
    for node in nodes:
        node.run('dpkg --purge patroni-swift; apt-get install -y --no-install-recommends /mnt/earlier.deb')
        mount_backup_volume(node)
    join = invitation(pg1.run('patroni init shop --yes --synchronous --vip 10.0.0.10/24 --backup-repo /backup'))
    pg2.run(join)
    pg3.run(join)
    healthy(nodes, nodes)
    pg1.run('patronictl backup')
    with contextlib.ExitStack() as cleanup:
        host = ApplicationHost(pg1, cleanup)
        host.start_writer('vip', 'host=10.0.0.10')
        host.start_writer('hosts', f'host={",".join(node.address for node in nodes)} target_session_attrs=read-write')
        for node in reversed(nodes):
            say(f'upgrade of {node.name}: {describe(host.downtime(partial(upgrade, node)))}')
            expect(healthy(nodes, nodes) is pg1, 'the upgrade has changed the primary')
        say("the earlier release's backup is restored, and is the base of a differential one")
        pg1.run('patronictl restore --verify; patronictl backup --type diff')
        say(f'switchover: {describe(host.downtime(partial(switch_over, nodes, pg2)))}')
        shows(pg2, 'patronictl ready', 'can tolerate the failure')
        say(f'failure of pg2: {describe(host.downtime(pg2.die))}')
        pg2.boot()
        host.verify(healthy(nodes, nodes))
    rotate(pg1)
    healthy(nodes, nodes)
