"""Parts of scripts/test-machines for `init --backup-repo` and `patronictl backup`."""
import json
import shlex
import shutil
import subprocess
from collections.abc import Sequence
from typing import Any

from . import s3
from .checks import cluster, expect, healthy, invitation, refuses, shows, sql
from .site import PROJECT, Machine, Site, say, until
from .writer import ContinuousWriter

Nodes = Sequence[Machine]
REPOSITORY = shlex.quote('/srv/shared/it\'s 100% "ours"')
SETUP = f'patronictl backup setup --force --repo {REPOSITORY}'
METRICS = 'printf "GET /metrics HTTP/1.0\\r\\n\\r\\n" | openssl s_client -quiet -connect 127.0.0.1:8008 2>&1'


def catalog(node: Machine) -> Any:
    return json.loads(node.run('patronictl backup list -f json 2>/dev/null'))


def switch_wal(node: Machine) -> str:
    """Complete the current WAL segment, and return its name."""
    segment: str = sql(node, "SELECT pg_logical_emit_message(true, '', ''); SELECT pg_walfile_name(pg_switch_wal())").split()[-1]
    return segment


def expect_recoverable(node: Machine, ranges: int) -> None:
    """Wait until the given number of ranges ends with a segment that the primary `node` writes now."""
    segment = switch_wal(node)

    def check() -> None:
        found = catalog(node)['recoverable']
        expect(len(found) == ranges and found[-1]['last_segment'] >= segment, f'{segment} is not in {ranges} ranges: {found}')
    until(check, 240)


def kill_after(node: Machine, command: str, words: str) -> None:
    process = node.start(f'exec {command}')
    output = ''
    for line in process.stdout:
        output += line
        if words in line:
            node.kill(process)
            say(f'killed after: {line.strip()}')
            return
    expect(process.wait() == 0, output)
    say(f'finished without printing "{words}"')


def backups(site: Site) -> None:
    if not s3.is_available():
        say('skipped: weed is not installed')
        return
    nodes = [site.machine(f'pg{n}', n) for n in (1, 2, 3)]
    pg1, pg2, pg3 = nodes
    init = f"patroni init shop --yes --synchronous --backup-repo '{s3.URL}'"
    with s3.s3_server(site):
        refuses(pg1, init, 'credentials for the S3 repository are not set')
        refuses(pg1, f'{s3.ENVIRONMENT} PATRONI_BACKUP_S3_SECRET=wrong {init}', '403')
        init = f"{s3.ENVIRONMENT} PATRONI_BACKUP_PASSPHRASE='open sesame' {init}"
        kill_after(pg1, f'env {init}', 'Taking a full backup')
        join = invitation(pg1.run(init, loud=True))
        refuses(pg2, init, 'holds the backups of another database')
        refuses(pg2, f'PATRONI_BACKUP_PASSPHRASE=other {join}', 'backup.passphrase')
        for node in (pg2, pg3):
            node.run(join)
        healthy(nodes)
        expect('sesame' not in pg1.run('patronictl show-config; journalctl -u patroni'), 'the passphrase is exposed')
        with ContinuousWriter(nodes) as writer:
            say('the primary fails with unarchived WAL')
            pg1.run(f'ip route add unreachable {s3.ADDRESS}')
            segments = [switch_wal(pg1) for _ in range(3)]
            healthy(nodes)
            pg1.die()
            leader = healthy([pg2, pg3])
            shows(leader, 'journalctl -u patroni', f'archived {segments[0]}')
            expect_recoverable(leader, 1)
            expect(len(catalog(leader)['backups']) == 1, 'the failover has caused a backup')
            pg1.boot()
            healthy(nodes)
            interrupted_backups(nodes, leader)
            writer.verify()
        pg1.run('patronictl backup list', loud=True)


def interrupted_backups(nodes: Nodes, leader: Machine) -> None:
    say('a backup outlives its command, and can be repeated after the agent is killed')
    client = next(node for node in nodes if node is not leader)
    kill_after(client, 'patronictl backup --type full', 'Taking a full backup')
    until(lambda: expect(len(catalog(client)['backups']) == 2, 'the backup has not finished'), 240)
    process = client.start('patronictl backup --type full')
    expect('Taking' in process.stdout.readline(), 'the backup has not started')
    leader.run('systemctl kill --kill-who=main --signal=KILL patroni')
    say(process.communicate()[0])
    until(lambda: client.run('patronictl backup', loud=True), 240)
    expect({backup['status'] for backup in catalog(client)['backups']} == {'ok'}, 'a backup is unusable')


def backup_setup(site: Site) -> None:
    nodes, join = cluster(site, 3)
    pg1 = nodes[0]
    healthy(nodes)
    with ContinuousWriter(nodes) as writer:
        # The owner ID stays after a refusal, because a stanza that the leader has created records it.
        settings = 'patronictl show-config | grep -v ^backup_owner:'
        before = pg1.run(settings)
        refuses(pg1, 'patronictl backup', 'backups are not set up')
        refuses(pg1, 'patronictl backup setup --force --repo /opt/repository', 'does not exist and cannot be created')
        refuses(pg1, 'patronictl backup setup --force --repo /var/lib/postgresql/local', 'the repository is not shared')
        pg1.run('patronictl edit-config --force -p archive_command=/bin/true')
        shows(pg1, 'patronictl config explain archive_command', '/bin/true')
        refuses(pg1, SETUP, 'archive_command is already set')
        pg1.run('patronictl edit-config --force -p archive_command=null')
        for node in nodes:
            until(lambda node=node: node.run('! grep archive_command /var/lib/postgresql/shop/postgresql.conf'))
        expect(pg1.run(settings) == before, f'a refused setup has changed the configuration: {pg1.run(settings)}')

        for words in ('Created stanza', 'Backup plan', '[1/', '[2/', 'is the new primary', 'Taking a full backup'):
            kill_after(pg1, SETUP, words)
            # An agent completes the restart that the command has requested, and cannot be checked until then.
            for node in nodes:
                shows(node, METRICS.replace('/metrics', '/patroni'), '{"state": "running"')
            healthy(nodes)
        pg1.run(SETUP, loud=True)
        expect([sql(node, 'SHOW archive_mode') for node in nodes] == ['on'] * 3, 'archive_mode is off')
        expect(len(catalog(pg1)['backups']) == 1, 'repeating the setup has taken more backups')
        writer.verify()
        failing_archive(healthy(nodes))
        gap(nodes)
        writer.verify()

    pg4 = site.machine('pg4', 4)
    refuses(pg4, f'mount -t tmpfs -o mode=1777 tmpfs /srv/shared; {join}', "could not find the cluster's backups")
    pg4.run(f'umount /srv/shared; {join}')
    until(lambda: pg4.run('patronictl switchover --force --candidate pg4 | grep Successfully'
                          ' || { patronictl edit-config --force -s synchronous_mode=false; false; }'))
    expect_recoverable(healthy([*nodes, pg4]), 2)


def failing_archive(leader: Machine) -> None:
    say('a failing archive is reported, and recovers')
    leader.run(f'chmod 0 {REPOSITORY}')
    switch_wal(leader)
    shows(leader, 'patronictl why', f'WAL archiving is failing on {leader.name}')
    shows(leader, METRICS, f'patroni_archive_failing{{scope="shop",name="{leader.name}"}} 1')
    refuses(leader, 'patronictl backup', 'Permission denied')
    leader.run(f'chmod 750 {REPOSITORY}')
    expect_recoverable(leader, 1)


def gap(nodes: Nodes) -> None:
    say('WAL that is lost for good is shown as a gap, and the next leader takes a backup')
    leader = healthy(nodes)
    lost = switch_wal(leader)
    expect_recoverable(leader, 1)
    healthy(nodes)
    for node in sorted(nodes, key=lambda node: node is not leader):
        sql(node, 'CHECKPOINT')
        node.run(f'rm -f /var/lib/postgresql/shop/pg_wal/{lost}')
    leader.run(f'rm {REPOSITORY}/archive/shop/*/*/{lost}-*')
    shows(leader, 'patronictl backup list', f'Gap: WAL segment {lost} is missing')
    until(lambda: leader.run('patronictl switchover --force | grep Successfully'))
    expect_recoverable(healthy(nodes), 2)
    leader.run('patronictl backup list', loud=True)


def backup_upgrade(site: Site) -> None:
    """Debian 12's pgBackRest supports PostgreSQL 14 and 15, but not 16."""
    nodes = [site.machine(f'pg{n}', n) for n in (1, 2)]
    pg1, pg2 = nodes
    binaries = {}
    for version in ('14', '16'):
        directory = f'/opt/postgres-{version}'
        command = [str(PROJECT / 'scripts/install-postgres'), version, directory]
        binaries[version] = subprocess.check_output(command, text=True).strip()
        shutil.copytree(directory, site.volume / version, symlinks=True)
        for node in nodes:
            node.run(f'ln -s /srv/shared/{version} {directory}')
    old = f'--bin-dir {binaries["14"]}'
    join = invitation(pg1.run(f'patroni init shop --yes --synchronous {old} --backup-repo {REPOSITORY}'))
    pg2.run(f'{join} {old}')
    healthy(nodes)
    refuses(pg1, f'patronictl upgrade 16 --force --bin-dir {binaries["16"]}', 'does not support PostgreSQL 16')
    pg1.run('patronictl upgrade 15 --force --bin-dir /usr/lib/postgresql/15/bin', loud=True)
    shows(pg1, 'journalctl -u patroni', 'upgraded stanza "shop" to PostgreSQL 15')
    until(lambda: expect(len(catalog(pg1)['backups']) == 2, 'no backup has followed the upgrade'), 240)
    pg1.run('patronictl restore --verify', loud=True)
