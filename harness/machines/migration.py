"""Clusters of Debian 12's patroni package: the migration, the additions of patroni-swift on that layout, and the rollback.

The nodes start from the bare root, so patroni-swift has never been installed on them. The commands of the rolling migration come
from docs/migration.md.
"""
import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

from .backups import catalog, switch_wal
from .checks import expect, healthy, shows, sql
from .production import mount_backup_volume, type_in
from .site import ENVIRONMENT, PROJECT, Machine, Site, call, say, until
from .vip import IPV4, expect_holder
from .writer import ContinuousWriter

Nodes = Sequence[Machine]
SCOPE = '15-main'
UNIT, CONFIG, DATA = f'patroni@{SCOPE}', f'/etc/patroni/{SCOPE}.yml', '/var/lib/postgresql/15/main'
AS_POSTGRES = 'cd /; runuser -u postgres --'
PGBACKREST = f'{AS_POSTGRES} pgbackrest --config={DATA}.pgbackrest/pgbackrest.conf --stanza={SCOPE}'
INSTALL = 'apt-get install -qy --no-install-recommends'
PACKAGES = 'patroni python3-etcd postgresql pgbackrest iproute2 procps'
NEW_VERSION = '17'


def create_debian_nodes(site: Site) -> list[Machine]:
    """Boot three nodes that have Debian's packages, and no PostgreSQL cluster."""
    # The nodes cannot reach a mirror. Newer package lists would invalidate the downloads of the other parts.
    call('chroot', site.debian, *ENVIRONMENT, *f'{INSTALL} --download-only {PACKAGES}'.split())

    def boot(name: str, number: int, layers: list[Path]) -> Machine:
        site.machines.append(machine := Machine(site, name, number, layers, 'switch'))
        machine.boot()
        return machine

    template = boot('template', 250, [site.debian])
    template.run(f'{INSTALL} postgresql-common; echo "create_main_cluster = false" >> /etc/postgresql-common/createcluster.conf;'
                 f' {INSTALL} {PACKAGES}; : > /etc/machine-id; rm -rf /var/log/journal/*')
    template.die()
    return [boot(f'pg{number}', number, [template.disk / 'upper', site.debian]) for number in (1, 2, 3)]


def create_debian_cluster(site: Site) -> list[Machine]:
    """Start a cluster from Debian's template. The only change is the pg_hba entry that the template offers for clients."""
    nodes = create_debian_nodes(site)
    dcs = site.machine('dcs', 9)
    dcs.run(f'printf "ETCD_%s_CLIENT_URLS=http://{dcs.address}:2379\\n" LISTEN ADVERTISE > /etc/default/etcd;'
            ' systemctl restart etcd')
    for node in nodes:
        mount_backup_volume(node)
        node.run(f"printf 'etcd3:\\n  host: {dcs.address}:2379\\n' > /etc/patroni/dcs.yml;"
                 " sed -i '/^# .*host .*@NETWORK@/s/^#//' /etc/patroni/config.yml.in;"
                 f' pg_createconfig_patroni --hostip={node.address} --network=10.0.0.0/24 15 main; systemctl enable --now {UNIT}')
        until(partial(sql, node, 'SELECT 1'), 120)
        expect_agent(node, 'python')
    expect(sql(healthy(nodes), "SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'postgres'") == 't',
           'the superuser has a password')
    say(f'the cluster runs {nodes[0].run("patroni --version").strip()}')
    return nodes


def expect_agent(node: Machine, program: str) -> None:
    found = node.run(f'readlink /proc/$(systemctl show --property MainPID --value {UNIT})/exe')
    expect(found.startswith(f'/usr/bin/{program}'), f'the agent on {node.name} is {found}')
    node.run(f'systemctl is-enabled {UNIT}')


@contextlib.contextmanager
def agent_log_without(node: Machine, words: str) -> Iterator[None]:
    """Fail if the agent logs the words while the block runs."""
    log = f'journalctl --sync; journalctl -u {UNIT} -o cat'
    start = len(node.run(log))
    yield
    lines = [line for line in node.run(log)[start:].splitlines() if words in line]
    expect(not lines, f'the agent on {node.name} has logged {lines}')


def edit_configuration(node: Machine, script: str) -> None:
    """Apply a sed script to the member's configuration file, and wait until the agent has reloaded it."""
    node.run(f"sed -i '{script}' {CONFIG}; systemctl reload {UNIT}; journalctl --sync")
    shows(node, f'journalctl -u {UNIT} -o cat | tac | sed /^Reloading.patroni@/q', 'local configuration')


def replicas(nodes: Nodes) -> list[Machine]:
    leader = healthy(nodes)
    return [node for node in nodes if node is not leader]


def switch_over(nodes: Nodes, candidate: Machine) -> None:
    """Use the patronictl of the primary's node, whichever product that is."""
    command = f'patronictl -c {CONFIG} switchover --force --candidate {candidate.name} | grep Successfully'
    until(partial(healthy(nodes).run, command))
    expect(healthy(nodes) is candidate, f'{candidate.name} is not the primary')


def roll(nodes: Nodes, replace: Callable[[Machine], None]) -> None:
    """Replace the agent on each replica, and on the primary after a switchover."""
    former = healthy(nodes)
    for node in (*replicas(nodes), former):
        if node is former:
            switch_over(nodes, replicas(nodes)[0])
        replace(node)
        healthy(nodes)


def migrate_member(node: Machine) -> None:
    page = (PROJECT / 'docs/migration.md').read_text()
    section = page.split("### With Debian's patroni package\n")[1].split('\n#')[0]
    *steps, listing = re.findall(r'(?m)^\d+\. [^`\n]*`([^`]+)`', section)
    mode = 'stat -c "%U:%G %a" /etc/patroni'
    before = node.run(mode)
    for step in steps:
        type_in(node, step)
    until(partial(type_in, node, f"{listing} | grep -E '{node.name} .* streaming'"), 120)
    expect_agent(node, 'patroni')
    expect(node.run(mode) == before, f'the installation has changed /etc/patroni from {before} to {node.run(mode)}')
    say(f'{node.name} runs patroni-swift')


def migrate(nodes: Nodes) -> None:
    for node in nodes:
        node.run('cd /root; cp /mnt/patroni-swift.deb patroni-swift_0.deb; dpkg-deb -x patroni-swift_*.deb /tmp/patroni-swift')
        output = node.run(f'{AS_POSTGRES} /tmp/patroni-swift/usr/bin/patroni preflight {CONFIG}')
        expect('runs Patroni 3.0.2' in output, f'preflight does not report the version of Patroni: {output}')
    roll(nodes, migrate_member)


def set_up_backups(nodes: Nodes) -> None:
    nodes[0].run('patronictl backup setup --force --repo /backup')
    say('backups are set up')
    expect_archiving(healthy(nodes))


def expect_archiving(primary: Machine) -> None:
    """Complete a WAL segment, and wait until it is in the repository."""
    segment = switch_wal(primary)
    until(partial(primary.run, f'ls /backup/archive/{SCOPE}/*/*/{segment}-*'), 120)
    query = f"SELECT last_archived_wal >= '{segment}' FROM pg_stat_archiver"
    until(lambda: expect(sql(primary, query) == 't', f'pg_stat_archiver on {primary.name} does not report {segment}'))


def check_restore_tests(nodes: Nodes) -> None:
    # The scheduled test comes first, because it is not due after a manual one.
    nodes[0].run('patronictl backup setup --force --verify-every-days 7')
    log = f'journalctl -u {UNIT} | grep -A 50 "starting the scheduled restore test"'
    shows(healthy(nodes), log, 'restore verification succeeded')
    verify_backup(replicas(nodes)[0])


def verify_backup(node: Machine) -> None:
    node.run('patronictl restore --verify')
    say('the restore test has passed')


def add_virtual_ip(nodes: Nodes) -> None:
    for node in nodes:
        node.run(f"printf 'virtual_ip:\\n  address: {IPV4}/24\\n' >> {CONFIG}; chown root {CONFIG}; chmod 640 {CONFIG};"
                 ' patroni vip --check')
    for node in nodes:
        node.run(f'systemctl enable patroni-vip; systemctl restart patroni-vip; systemctl reload {UNIT}')
    expect_virtual_ip(nodes)


def expect_virtual_ip(nodes: Nodes) -> None:
    leader = healthy(nodes)
    expect_holder(nodes, leader, [IPV4])
    shows(leader, 'patronictl why', f'Virtual IP {IPV4} is on {leader.name}.')


def reboot_leader(nodes: Nodes) -> None:
    leader = healthy(nodes)
    say(f'the leader {leader.name} is rebooted')
    # Unlike "systemctl stop", a conflicting target stops both units in one transaction, and thus in the order of a shutdown.
    units = f'patroni-vip.service {UNIT}.service'
    with agent_log_without(leader, 'could not reach the patroni-vip service'):
        leader.run(f"printf '[Unit]\\nConflicts={units}\\nAfter={units}\\n' > /run/systemd/system/stopped.target;"
                   ' systemctl start stopped.target')
    expect_holder(nodes, healthy([node for node in nodes if node is not leader]), [IPV4])
    leader.die()
    leader.boot()
    expect_virtual_ip(nodes)
    expect(leader.attempt('systemctl is-active patroni patroni-vip')[1].split() == ['inactive', 'active'],
           'patroni.service has started a second agent, or patroni-vip has not started')


def install_new_version(site: Site, nodes: Nodes) -> None:
    """Provide Debian 13's PostgreSQL in the usual place, and its pgBackRest, because Debian 12's does not support that version."""
    directory = f'{os.environ.get("FOLDER", "/var/tmp/postgres-versions")}/{NEW_VERSION}'
    binaries = subprocess.check_output([PROJECT / 'scripts/install-postgres', NEW_VERSION, directory], text=True).strip()
    shutil.copytree(directory, site.volume / NEW_VERSION, symlinks=True)
    for node in nodes:
        node.run(f'mkdir -p $(dirname {directory}); ln -s /srv/shared/{NEW_VERSION} {directory};'
                 f' ln -s $(dirname {binaries}) /usr/lib/postgresql/{NEW_VERSION};'
                 f' ln -sf {directory}/pgbackrest/pgbackrest /usr/bin/pgbackrest')


def upgrade(nodes: Nodes) -> None:
    leader = healthy(nodes)
    output = leader.run(f'patronictl upgrade {NEW_VERSION} --check')
    expect('purging the package postgresql-15' in output, f'the rehearsal does not warn of the Debian cluster: {output}')
    leader.run(f'patronictl upgrade {NEW_VERSION} --force')
    expect_new_version(nodes)
    say(f'upgraded to PostgreSQL {NEW_VERSION}')
    until(lambda: expect(len(catalog(leader)['backups']) == 2, 'no backup has followed the upgrade'), 240)
    for node in nodes:
        with agent_log_without(node, 'has not been updated'):
            edit_configuration(node, f's|bin_dir: .*|bin_dir: /usr/lib/postgresql/{NEW_VERSION}/bin|')
        node.run(f'rm -rf {DATA}.bin_dir {DATA}.upgrade-report {DATA}-old-15')


def expect_new_version(nodes: Nodes) -> None:
    healthy(nodes)
    for node in nodes:
        version = sql(node, 'SHOW server_version')
        expect(version.startswith(f'{NEW_VERSION}.'), f'{node.name} runs PostgreSQL {version}')


def rebuild(nodes: Nodes) -> None:
    """Reinitialize one replica, and start the other without a data directory. Both use pg_clonecluster_patroni."""
    reinitialized, emptied = replicas(nodes)
    reinitialized.run(f'touch {DATA}/marker; patronictl reinit {SCOPE} {reinitialized.name} --force --wait;'
                      f' test ! -e {DATA}/marker')
    healthy(nodes)
    emptied.run(f'systemctl stop {UNIT}; rm -r {DATA}; systemctl start {UNIT}')
    expect_new_version(nodes)
    for node in (reinitialized, emptied):
        node.run(f'journalctl -u {UNIT} --since "$(stat -c %y {DATA}/PG_VERSION | cut -d . -f 1)" | grep pg_clonecluster')
    say(f'{reinitialized.name} and {emptied.name} were rebuilt')


def rebuild_from_backup(nodes: Nodes) -> None:
    """The replica reads the leader's configuration files, which requires the rewind user that Debian's template offers."""
    sql(healthy(nodes), "CREATE ROLE rewind LOGIN PASSWORD 'rewind-pass'; GRANT EXECUTE ON FUNCTION"
                        ' pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text),'
                        ' pg_read_binary_file(text, bigint, bigint, boolean) TO rewind')
    for node in nodes:
        edit_configuration(node, '/^#    rewind:/,+2s/^#//')
    replica = replicas(nodes)[0]
    replica.run(f'touch {DATA}/marker; patronictl reinit {SCOPE} {replica.name} --force --wait --from-repository;'
                f' test ! -e {DATA}/marker')
    shows(replica, f'journalctl -u {UNIT}', 'the rebuild from the backup is complete')
    say(f'{replica.name} was rebuilt from a backup')


def remove_old_version(node: Machine) -> None:
    """Follow "Removing the old version" in docs/major-upgrade.md."""
    node.run('cp -a /etc/postgresql/15/main /var/lib/postgresql/config;'
             f" sed -i 's|config_dir: .*|config_dir: /var/lib/postgresql/config|' {CONFIG}; systemctl restart {UNIT}")
    until(partial(sql, node, 'SELECT 1'), 120)
    node.run('mv /etc/postgresql/15/main /root; test -z "$(pg_lsclusters -h)"; apt-get purge -qy postgresql-15;'
             f' test -e {DATA}/PG_VERSION; systemctl restart {UNIT}')
    say(f'purged postgresql-15 on {node.name}')


def expect_rows(nodes: Nodes, writer: ContinuousWriter) -> None:
    """Fail unless writes work, and every member has all acknowledged rows."""
    writer.verify()
    acknowledged = writer.acknowledged()
    healthy(nodes)
    for node in nodes:
        missing = acknowledged - writer.stored(node)
        expect(not missing, f'{node.name} lacks {len(missing)} acknowledged rows')


def migrated(site: Site) -> None:
    nodes = create_debian_cluster(site)
    with ContinuousWriter(nodes) as writer:
        migrate(nodes)
        expect_rows(nodes, writer)
        set_up_backups(nodes)
        check_restore_tests(nodes)
        add_virtual_ip(nodes)
        with ContinuousWriter(nodes, host=IPV4, options='tcp_user_timeout=2000') as vip_writer:
            install_new_version(site, nodes)
            upgrade(nodes)
            expect_virtual_ip(nodes)
            vip_writer.verify()
            rebuild(nodes)
            rebuild_from_backup(nodes)
            reboot_leader(nodes)
            roll(nodes, remove_old_version)
            expect_new_version(nodes)
            expect_virtual_ip(nodes)
            expect_archiving(healthy(nodes))
            verify_backup(replicas(nodes)[0])
            expect_rows(nodes, vip_writer)
        expect_rows(nodes, writer)
    shows(nodes[0], 'patronictl why', 'No action needed')


def roll_back_member(node: Machine) -> None:
    node.run(f'systemctl stop {UNIT}; {INSTALL} patroni; systemctl start {UNIT}')
    until(lambda: expect(sql(node, 'SELECT status FROM pg_stat_wal_receiver') == 'streaming', f'{node.name} is not streaming'), 120)
    node.run(f'rm -f {DATA}/pg_wal/pgsql_tmp.reserve')
    expect_agent(node, 'python')
    say(f'{node.name} runs Patroni')


def restored_rows(node: Machine, label: str, table: str) -> set[int]:
    """Restore a backup with plain pgBackRest into a separate directory, and recover it to the end of the archive."""
    copy = '/var/lib/postgresql/restored'
    pg_ctl, psql = f'{AS_POSTGRES} /usr/lib/postgresql/15/bin/pg_ctl -D {copy}', f'{AS_POSTGRES} psql -XAt -p 5433 -c'
    # In Debian's layout, a backup does not contain the configuration files.
    node.run(f'{PGBACKREST} restore --set={label} --pg1-path={copy} --archive-mode=off;'
             f' echo port = 5433 > {copy}/postgresql.conf; echo local all all peer > {copy}/pg_hba.conf;'
             f' {pg_ctl} start -l {copy}.log || {{ cat {copy}.log; false; }}')
    until(lambda: expect(node.run(f"{psql} 'SELECT pg_is_in_recovery()'") == 'f\n', 'the copy is still recovering'), 120)
    rows = node.run(f"{psql} 'SELECT id FROM {table}'")
    node.run(f'{pg_ctl} stop; rm -r {copy}')
    return set(map(int, rows.split()))


def migrated_rollback(site: Site) -> None:
    nodes = create_debian_cluster(site)
    with ContinuousWriter(nodes) as writer:
        migrate(nodes)
        set_up_backups(nodes)
        nodes[0].run(f'{AS_POSTGRES} patronictl backup handover --force', loud=True)
        expect_archiving(healthy(nodes))
        roll(nodes, roll_back_member)
        expect_archiving(healthy(nodes))
        for node in replicas(nodes):
            switch_over(nodes, node)
            expect_archiving(node)
        say('every member archives WAL under Patroni')
        healthy(nodes).run(f'{PGBACKREST} backup --type=full --repo1-retention-full=3')
        expect_rows(nodes, writer)
    expect_archiving(healthy(nodes))
    node = replicas(nodes)[0]
    labels = re.findall(r'full backup: (\S+)', node.run(f'{PGBACKREST} info'))
    expect(len(labels) == 2, f'expected one backup from each product, but found {labels}')
    for label in labels:
        missing = writer.acknowledged() - restored_rows(node, label, writer.table)
        expect(not missing, f'the restore of {label} lacks {len(missing)} acknowledged rows')
        say(f'the restore of {label} has all {len(writer.acknowledged())} acknowledged rows')
