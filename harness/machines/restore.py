"""Parts of scripts/test-machines for `patronictl restore --to` and `--undo`."""
import json
import re
import subprocess
import time
from collections.abc import Sequence

from . import s3
from .checks import ETCDCTL, cluster, expect, healthy, primary, refuses, shows, sql
from .site import Machine, Site, say, until
from .writer import ContinuousWriter

Nodes = Sequence[Machine]
RESTORE = 'patronictl restore --force'
REPOSITORY = '--synchronous --backup-repo /srv/shared/repo'


def alive(nodes: Nodes) -> list[Machine]:
    return [node for node in nodes if node.process]


def data_directory(node: Machine) -> str:
    return str(sql(node, 'SHOW data_directory'))


class Target:
    """A time between two known commits. The writer's rows before it are `kept`."""

    def __init__(self, nodes: Nodes, writer: ContinuousWriter) -> None:
        self.nodes, self.writer = nodes, writer
        leader = healthy(alive(nodes))
        writer.wait_for_commit()
        sql(leader, 'SET client_min_messages = error; CREATE TABLE IF NOT EXISTS marks (id serial)')
        self.kept = writer.stored()
        self.mark = sql(leader, 'INSERT INTO marks DEFAULT VALUES RETURNING id')
        self.time = sql(leader, 'SELECT clock_timestamp()')
        sql(leader, 'INSERT INTO marks DEFAULT VALUES')
        writer.wait_for_commit()
        self.passed = time.monotonic()
        time.sleep(0.5)
        self.command = f"{RESTORE} --to '{self.time}'"

    def verify(self, started: float) -> None:
        """Every member has exactly the earlier commits, and everything that was acknowledged after the switch."""
        leader = healthy(alive(self.nodes))
        self.writer.wait_for_commit()
        for node in alive(self.nodes):
            expect(sql(node, 'SELECT max(id) FROM marks') == self.mark, f'{node.name} was not restored to the target')
        later = self.writer.acknowledged(self.passed)
        stored = self.writer.stored(leader)
        expect(self.kept <= stored, 'rows from before the target are missing')
        expect(not self.writer.acknowledged(self.passed, started) & stored, 'rows from after the target remain')
        self.removed = later - stored
        expect(later & stored and max(self.removed) < min(later & stored), 'rows from after the switch are missing')
        say(f'restored: {len(self.kept)} earlier rows kept, {len(self.removed)} later rows removed, '
            f'longest write downtime {max(self.writer.gaps(started)):.1f} s')

    def verify_undone(self) -> None:
        leader = healthy(alive(self.nodes))
        for node in alive(self.nodes):
            expect(sql(node, 'SELECT max(id) FROM marks') == str(int(self.mark) + 1), f'{node.name} lacks the later commit')
        expect(self.kept | self.removed <= self.writer.stored(leader), 'the undo has not brought all rows back')
        say(f'undone: all {len(self.removed)} removed rows are back')


def loss_warnings(node: Machine) -> set[str]:
    return {line for line in node.attempt('patronictl lost')[1].splitlines() if 'Could not determine' in line}


def expect_clean(nodes: Nodes, warnings: set[str]) -> None:
    """No staging files remain, no loss is reported, and the archive has the history of the primary's timeline."""
    leader = healthy(nodes)
    for node in nodes:
        left = f'! ls -d $(readlink -f {data_directory(node)}){{.restore*,-timeline-*.work}} 2>/dev/null | grep .'
        until(lambda n=node, command=left: n.run(command))
    shows(leader, 'patronictl lost', 'the cluster was restored')
    expect(loss_warnings(leader) <= warnings, f'new warnings: {loss_warnings(leader)}')
    until(lambda: leader.run(f'! ls {data_directory(leader)}/pg_wal/archive_status | grep history.ready'))


def start(site: Site, options: str = REPOSITORY, environment: str = '') -> Nodes:
    nodes = [site.machine(f'pg{n}', n) for n in (1, 2, 3)] if environment else cluster(site, 3, options=options)[0]
    if environment:
        output = nodes[0].run(f'{environment} patroni init shop --yes {options}', loud=True)
        for node in nodes[1:]:
            node.run(re.findall(r'echo K1.*', output)[0])
    healthy(nodes)
    nodes[0].run('patronictl backup', loud=True)
    return list(nodes)


def switch_over(nodes: Nodes, candidate: Machine) -> None:
    candidate.run('patronictl edit-config --force -s synchronous_node_count=2')
    shows(candidate, f'patronictl switchover --force --candidate {candidate.name}', 'Successfully switched over')
    expect(healthy(nodes) is candidate, 'the switchover has failed')


def across_failover(nodes: Nodes, writer: ContinuousWriter) -> None:
    say('the target follows a failover; another failover follows the restore')
    former = healthy(nodes)
    former.die()
    healthy(alive(nodes))
    target = Target(nodes, writer)
    started = time.monotonic()
    survivor = alive(nodes)[0]
    until(lambda: expect(former.name not in survivor.run('patronictl list'), 'the member key has not expired'), 90)
    survivor.run(target.command, loud=True)
    target.verify(started)
    former.boot()
    target.verify(started)
    shows(former, f'patronictl restore --list-previous --member {former.name}', '-timeline-')
    restored = healthy(nodes)
    switch_over(nodes, former)
    refuses(former, f'{RESTORE} --undo', 'no previous data')
    third = next(node for node in nodes if node not in (former, restored))
    switch_over(nodes, third)
    third.run(f'{RESTORE} --undo', loud=True)
    target.verify_undone()
    refuses(third, f'{RESTORE} --undo', 'already been undone')
    since = time.monotonic()
    shows(third, 'patronictl list', 'Quorum Standby')
    third.die()
    writer.verify(since)
    third.boot()
    healthy(nodes)


def refusals(nodes: Nodes, writer: ContinuousWriter) -> None:
    leader, target = healthy(nodes), Target(nodes, writer)
    since = time.monotonic()
    refuses(leader, f'{RESTORE} --undo', 'no restore to undo')
    refuses(leader, f"{RESTORE} --to '{target.time[:19]}'", 'must include its time zone')
    shows(leader, f"echo n | patronictl restore --to '{target.time[:19]}'", 'UTC+00:00')
    refuses(leader, f"{RESTORE} --to '2020-01-01 00:00+00'", 'Not ready to restore')
    refuses(leader, f'{RESTORE} --to nowhere', 'Not ready to restore')
    leader.run('patronictl pause --wait')
    refuses(leader, target.command, 'maintenance mode')
    leader.run('patronictl resume --wait')
    process = at_step(leader, target.command, 'prepare')
    leader.run('patronictl restore --abort', loud=True)
    expect('cancelled' in process.communicate()[0], 'the restore was not cancelled')
    until(lambda: leader.run(f'! ls -d {data_directory(leader)}.restore* 2>/dev/null | grep .'))
    writer.verify(since)


def at_step(node: Machine, command: str, step: str) -> 'subprocess.Popen[str]':
    """Start the command, and return its process as soon as a member is working on the step."""
    watch = node.start(f'exec {ETCDCTL} watch --prefix /')
    time.sleep(1)
    process: subprocess.Popen[str] = node.start(f'exec {command}')
    for line in watch.stdout:
        if '"switches"' in line and (plan := json.loads(line))['step'] == step and plan.get('leader'):
            break
        expect(process.poll() is None, f'the command has ended before step {step}')
    node.kill(watch)
    return process


def interrupt(nodes: Nodes, command: str, step: str, victim: str) -> None:
    leader = healthy(nodes)
    other = next(node for node in nodes if node is not leader)
    process = at_step(other, command, step)
    say(f'killing {victim} in step {step}')
    if victim == 'node':
        leader.die()
    elif victim == 'agent':
        leader.run('kill -9 $(systemctl show --property MainPID --value patroni)')
    elif victim == 'replica':
        time.sleep(1.5)
        other.die()
        other.boot()
    if victim != 'replica':
        other.kill(process)
    if victim == 'node':
        if step == 'activate':
            time.sleep(35)
            expect(primary(alive(nodes)) is None, 'a member with previous data was promoted')
            shows(other, 'patronictl why', 'has the restored data')
        else:
            time.sleep(10)
        leader.boot()
    until(lambda: other.run('patronictl restore --continue', loud=True), 120)


def pitr(site: Site) -> None:
    nodes = start(site)
    with ContinuousWriter(nodes) as writer:
        refusals(nodes, writer)
        across_failover(nodes, writer)
    nodes[0].run(f'{RESTORE} --delete-previous', loud=True)
    shows(nodes[0], 'patronictl restore --list-previous', 'No previous data')


def pitr_s3(site: Site) -> None:
    with s3.s3_server(site):
        nodes = start(site, f"--synchronous --unencrypted --backup-repo '{s3.URL}'", s3.ENVIRONMENT)
        with ContinuousWriter(nodes) as writer:
            across_failover(nodes, writer)


def pitr_interruptions(site: Site) -> None:
    """Kills the command, and with it the leader's agent or node, in every step of a restore, and the agent in an undo."""
    nodes = start(site)
    cases = [(step, victim) for step in ('prepare', 'replicas', 'stop', 'activate') for victim in ('node', 'agent')]
    with ContinuousWriter(nodes) as writer:
        for step, victim in [*cases, ('replicas', 'replica')]:
            target = Target(nodes, writer)
            started = time.monotonic()
            interrupt(nodes, target.command, step, victim)
            target.verify(started)
            if victim == 'agent':
                interrupt(nodes, f'{RESTORE} --undo', step, victim)
                target.verify_undone()
            nodes[0].run(f'{RESTORE} --delete-previous')


def pitr_rewind(site: Site) -> None:
    """The rewind of a former primary leaves the tablespace files of its previous data unchanged."""
    nodes = start(site)
    for node in nodes:
        node.run('install -d -o postgres -g postgres -m 700 /srv/space')
    leader = healthy(nodes)
    sql(leader, "CREATE TABLESPACE t LOCATION '/srv/space'")
    sql(leader, 'CREATE TABLE marks TABLESPACE t AS SELECT 1')
    leader.run('patronictl backup --type full')
    leader.run(f'{RESTORE} --to latest')
    replicas = [node for node in nodes if node is not healthy(nodes)]
    shows(leader, 'patronictl list', 'Quorum Standby')
    checksums = 'sync; find /srv/space/*-timeline-* -type f | sort | xargs md5sum'
    kept = leader.run(checksums)
    with replicas[0].firewall('tcp sport 5432 drop'), replicas[1].firewall('tcp sport 5432 drop'):
        sql(leader, 'SET synchronous_commit TO local; CREATE TABLE diverged ()')
        leader.die()
    healthy(replicas)
    leader.boot()
    healthy(nodes)
    shows(leader, 'journalctl -u patroni', 'pg_rewind exit code=0')
    expect(leader.run(checksums) == kept, 'the kept files have changed')
    leader.run('! test -e /srv/space/patroni-rewind && test $(readlink /var/lib/postgresql/shop/pg_tblspc/*) = /srv/space')


def pitr_layout(site: Site) -> None:
    """Strict synchronous mode, a tablespace, symbolic links, and a password and a setting from after the target."""
    nodes = start(site)
    nodes[0].run('patronictl edit-config --force -s synchronous_mode_strict=true; patronictl pause --wait')
    for node in nodes:
        data = data_directory(node)
        node.run(f'''install -d -o postgres -g postgres -m 700 '/srv/table space' /srv/disk /srv/disk/x
            runuser -u postgres -- /usr/lib/postgresql/*/bin/pg_ctl stop -D {data}
            mv {data} /srv/disk/x/data; ln -s /srv/disk/x/data {data}
            mv {data}/pg_wal /srv/disk/wal; ln -s /srv/disk/wal {data}/pg_wal''')
    nodes[0].run('patronictl resume --wait')
    leader = healthy(nodes)
    sql(leader, "CREATE TABLESPACE t LOCATION '/srv/table space'")
    sql(leader, 'CREATE TABLE marks (id serial) TABLESPACE t')
    leader.run('patronictl backup --type full')
    with ContinuousWriter(nodes) as writer:
        target = Target(nodes, writer)
        warnings = loss_warnings(leader)
        leader.run('patroni rotate passwords --yes', loud=True)
        for node in nodes:
            sql(node, f"ALTER SYSTEM SET application_name = '{node.name}'")
        started = time.monotonic()
        leader.run(target.command, loud=True)
        target.verify(started)
        expect_clean(nodes, warnings)
        switch_over(nodes, next(node for node in nodes if node is not leader))
        healthy(nodes).run(f'{RESTORE} --undo', loud=True)
        target.verify_undone()
        expect_clean(nodes, warnings)

        shows(leader, f'patronictl reinit shop {leader.name} --force', '--delete-previous')

        say('one replica cannot keep its data')
        target, started = Target(nodes, writer), time.monotonic()
        leader.run('chmod 500 /srv/disk/x')
        refuses(leader, target.command, f'{leader.name} could not be reinitialized')
        leader.run('chmod 700 /srv/disk/x')
        target.verify(started)
    nodes[0].run(f'{RESTORE} --delete-previous', loud=True)
    for node in nodes:
        data = data_directory(node)
        found = node.run(f"grep -c {node.name} {data}/postgresql.auto.conf; readlink {data} {data}/pg_wal {data}/pg_tblspc/*;"
                         " ls /srv/disk/x; ls '/srv/table space' | cut -c 1-3")
        expect(found.splitlines() == ['1', '/srv/disk/x/data', '/srv/disk/wal', '/srv/table space', 'data', 'PG_'], found)
    healthy(nodes)
