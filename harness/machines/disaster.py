"""Two sites that share one stanza lose the primary site twice, and finally all nodes.

Every restore is compared, row by row, with what the surviving primary contained at the recovery target.
"""
import contextlib
import random
import shlex
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime

from . import s3
from .backups import catalog, switch_wal
from .checks import expect, healthy, invitation, primary, shows, sql
from .guides import token_of
from .pages import Page
from .site import Failure, Machine, Site, say, until
from .two_sites import add_standby_cluster, switch_over, wait_for_replication
from .writer import ContinuousWriter

Nodes = Sequence[Machine]
PASSPHRASE = 'open sesame'
SECRETS = f"{s3.ENVIRONMENT} PATRONI_BACKUP_PASSPHRASE='{PASSPHRASE}'"
TAKE_OVER = f"patronictl backup setup --force --repo '{s3.URL}' --stanza shop --take-over --keep-days 14"
BOOT_MOMENTS = ('before', 'during', 'after')
# pg_rewind keeps the inode of PG_VERSION, and a base backup does not.
ORIGINAL_VERSION_FILE = '/var/lib/postgresql/original-version'
REBUILD_MESSAGES = 'replica has been created|bootstrap from leader|reinitializing (due|because)'


@dataclass(frozen=True)
class Snapshot:
    """The rows of all user tables at a recovery target."""
    description: str
    target: str
    rows: frozenset[str]


def read_rows(node: Machine, options: str = '', then: str = 'SELECT clock_timestamp()', lock: bool = False) -> tuple[frozenset[str], str]:
    """Return every row as `TABLE(VALUES)`, and the result of `then`. With `lock`, nothing commits between the two."""
    def query(statement: str) -> list[str]:
        return str(node.run(f'cd /; runuser -u postgres -- psql -XAtq {options} -c "{statement}"')).splitlines()

    tables = query('SELECT relid::regclass FROM pg_stat_user_tables')
    statements = [f'LOCK {", ".join(tables)} IN SHARE MODE'] if lock else []
    statements += [f"SELECT '{table}' || t::text FROM {table} t" for table in tables]
    *rows, result = query('; '.join([*statements, then]))
    return frozenset(rows), result


def current_primary(nodes: Nodes) -> Machine:
    def find() -> Machine:
        expect(found := primary(nodes), f'the site of {nodes[0].name} has no primary')
        return found
    return until(find, 180)


def take_snapshot(writer: ContinuousWriter, description: str) -> Snapshot:
    """Choose a point in time between two commits of `writer`."""
    writer.wait_for_commit()
    rows, now = read_rows(current_primary(writer.nodes), lock=True)
    writer.wait_for_commit()
    return Snapshot(description, now, rows)


def end_archive(leader: Machine, description: str) -> Snapshot:
    """Archive the current WAL segment, and return the rows at its end. `archive_timeout` archives the next one after 60 s."""
    rows, segment = read_rows(leader, then='SELECT pg_walfile_name(pg_switch_wal())', lock=True)
    archived = f"SELECT last_archived_wal >= '{segment}' FROM pg_stat_archiver"
    until(lambda: expect(sql(leader, archived) == 't', f'{leader.name} has not archived {segment}'))
    return Snapshot(description, 'latest', rows)


def compare(rows: frozenset[str], snapshot: Snapshot) -> None:
    missing, extra = sorted(snapshot.rows - rows), sorted(rows - snapshot.rows)
    expect(not missing and not extra, f'{snapshot.description} ({snapshot.target}): {len(missing)} rows are missing'
                                      f' {missing[:3]}, and {len(extra)} are unexpected {extra[:3]}')
    say(f'{snapshot.description}: exactly the {len(rows)} expected rows')


def is_listed(node: Machine, target: str) -> bool:
    """Whether `backup list` reports the time as recoverable."""
    return any(datetime.fromisoformat(span['from']) <= datetime.fromisoformat(target) <= datetime.fromisoformat(span['to'])
               for span in catalog(node)['recoverable'])


def expect_restore(node: Machine, snapshot: Snapshot, only_if_listed: bool = False) -> None:
    """Restore a copy on `node`. With `only_if_listed`, a target outside the recoverable ranges can be refused, but not be wrong."""
    delete = f'patronictl restore --delete-copy --member {node.name} --force'
    status, output = node.attempt(f"patronictl restore --copy --member {node.name} --to '{snapshot.target}'")
    if status:
        node.attempt(delete)
        expect(only_if_listed and not is_listed(node, snapshot.target),
               f'{snapshot.description} ({snapshot.target}): {output}{node.attempt("patronictl backup list")[1]}')
        say(f'{snapshot.description}: not listed as recoverable, and refused: {output.strip()}')
        return
    rows, _ = read_rows(node, '-h /var/lib/postgresql/*.copy')
    node.run(delete)
    try:
        compare(rows, snapshot)
    except Failure as failure:
        raise Failure(f'{failure}\n{output}{node.attempt("patronictl backup list")[1]}') from None


def expect_restore_elsewhere(site: Site, snapshot: Snapshot) -> None:
    """Restore on a new node, because a site without backups cannot run `patronictl restore`."""
    node = site.machine('spare', 20)
    node.run(f"{SECRETS} patroni init spare --yes --restore-from '{s3.URL}'")
    compare(read_rows(node)[0], snapshot)
    node.die()


def create_sites(site: Site) -> tuple[list[Machine], list[Machine], Page]:
    first = [site.machine(f'pg{n}', n) for n in (1, 2, 3)]
    join = invitation(first[0].run(f"{SECRETS} patroni init shop --yes --synchronous --backup-repo '{s3.URL}'"))
    for node in first[1:]:
        node.run(join)
    second, page = add_standby_cluster(site, first)
    secrets = f"backup: {{s3_key: {s3.KEY}, s3_secret: '{s3.SECRET}', s3_cacert: /mnt/s3.crt, passphrase: {PASSPHRASE}}}"
    for node in second:
        node.run(f'install -m 640 -g postgres <(echo {shlex.quote(secrets)}) /etc/patroni/backup.yml; systemctl reload patroni')
    for node in first + second:
        node.run(f'ln {sql(node, "SHOW data_directory")}/PG_VERSION {ORIGINAL_VERSION_FILE}')
    return first, second, page


def cut_power(nodes: Nodes) -> None:
    """Kill the nodes together, so that none of them reacts to the loss of another."""
    with ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(Machine.die, nodes))


def recycle_wal(nodes: Nodes) -> None:
    """Write more WAL than `wal_keep_size` and run checkpoints, as a site does that is left running for an hour."""
    leader = healthy(nodes)
    for _ in range(10):
        switch_wal(leader)
    sql(leader, 'CHECKPOINT')
    healthy(nodes)
    for node in nodes:
        sql(node, 'CHECKPOINT')


def count_log_lines(nodes: Nodes, pattern: str) -> dict[str, int]:
    return {node.name: int(node.run(f"journalctl --sync; journalctl -u patroni -o cat | grep -cE '{pattern}' || true"))
            for node in nodes}


class Disaster:
    """One round: the site `old` fails, the site `new` replaces it, and `old` finally becomes the primary site again."""

    def __init__(self, site: Site, old: list[Machine], new: list[Machine], page: Page, chance: random.Random) -> None:
        self.site, self.old, self.new, self.page, self.chance = site, old, new, page, chance
        self.failures: list[str] = []

    def run(self, boot_moment: str, archive_is_ahead: bool) -> None:
        rebuilds = count_log_lines(self.old + self.new, REBUILD_MESSAGES)
        with contextlib.ExitStack() as old_client:
            old_writer = old_client.enter_context(ContinuousWriter(self.old))
            initial = take_snapshot(old_writer, 'before the disaster')
            self.check_restore(self.old, initial)
            archived = self.lose_site(old_writer, archive_is_ahead)
            self.promote(old_writer)
            with ContinuousWriter(self.new) as new_writer:
                expect_restore_elsewhere(self.site, archived)
                contested = self.take_over(boot_moment, old_writer, new_writer)
                old_client.close()
                self.fail_back(new_writer)
        self.expect_same_rows('after the failback', self.new)
        self.switch_back()
        for snapshot in (initial, contested):
            self.check_restore(self.old, snapshot)
        self.expect_same_rows('after the round', self.old)
        for node in self.old + self.new:
            node.run(f'test {sql(node, "SHOW data_directory")}/PG_VERSION -ef {ORIGINAL_VERSION_FILE}')
            shows(node, 'patronictl why', 'No action needed')
        expect(count_log_lines(self.old + self.new, REBUILD_MESSAGES) == rebuilds, 'a member was rebuilt')

    @contextlib.contextmanager
    def deferring_failure(self) -> Iterator[None]:
        """Record the failure of a check that does not affect the later phases, and continue."""
        try:
            yield
        except Failure as failure:
            say(f'failed check: {failure}')
            self.failures.append(str(failure))

    def check_restore(self, nodes: Nodes, snapshot: Snapshot, only_if_listed: bool = False) -> None:
        with self.deferring_failure():
            expect_restore(self.chance.choice(nodes), snapshot, only_if_listed)

    def lose_site(self, writer: ContinuousWriter, archive_is_ahead: bool) -> Snapshot:
        """Cut the power after commits that the other site has not received, and return the contents of the archive."""
        leader = current_primary(self.old)
        say(f'the primary site loses power, with an archive that is {"ahead of" if archive_is_ahead else "behind"} the other site')

        def disconnect_sites() -> None:
            # The routes do not survive the power loss.
            for node in self.old:
                node.run('; '.join(f'ip route add unreachable {other.address}' for other in self.new))

        def write() -> None:
            time.sleep(1)
            writer.wait_for_commit()

        if archive_is_ahead:
            disconnect_sites()
            write()
        archived = end_archive(leader, 'the archive after the power loss')
        write()
        if not archive_is_ahead:
            disconnect_sites()
            write()
        cut_power(self.old)
        return archived

    def promote(self, old_writer: ContinuousWriter) -> None:
        self.page.section('Site failover')
        self.page.run(2)
        lost = old_writer.acknowledged() - old_writer.stored(healthy(self.new))
        expect(lost, 'the standby cluster has received every commit')
        say(f'the promotion has lost {len(lost)} acknowledged rows')

    def boot_old_site(self) -> None:
        for node in self.chance.sample(self.old, len(self.old)):
            node.boot()
        say('the old site has booted')

    def write_at_old_site(self, writer: ContinuousWriter) -> str:
        """Wait for a commit at the old site, and return the WAL segment that this site then tries to archive."""
        writer.wait_for_commit(180)
        return switch_wal(current_primary(self.old))

    def take_over(self, boot_moment: str, old_writer: ContinuousWriter, new_writer: ContinuousWriter) -> Snapshot:
        """Return a snapshot of the new site from a time at which both sites accepted writes."""
        if boot_moment == 'before':
            self.boot_old_site()
            old_writer.wait_for_commit(180)
        early = take_snapshot(new_writer, 'between the promotion and the takeover')
        if boot_moment == 'before':
            old_writer.wait_for_commit()
            end_archive(current_primary(self.old), 'the old site')
        # A site needs a few seconds after its boot to have a primary, so a head start makes that coincide with the takeover.
        head_start = self.chance.uniform(-2, 3)
        if boot_moment == 'during' and head_start >= 0:
            self.boot_old_site()
            time.sleep(head_start)
        say('the new site takes over the stanza')
        process = self.new[0].start(TAKE_OVER)
        if boot_moment == 'during' and head_start < 0:
            time.sleep(-head_start)
            self.boot_old_site()
        output = process.communicate(timeout=600)[0]
        say(output)
        expect(process.returncode == 0 and 'Taking a full backup' in output, f'the takeover has failed: {output}')
        if boot_moment == 'after':
            self.boot_old_site()

        segment = self.write_at_old_site(old_writer)
        contested = take_snapshot(new_writer, 'while both sites accept writes')
        self.write_at_old_site(old_writer)
        self.check_restore(self.new, contested)
        self.check_restore(self.new, early, only_if_listed=True)
        waiting = sql(current_primary(self.old), 'SELECT name FROM pg_ls_archive_statusdir()').split()
        expect(f'{segment}.ready' in waiting, f'the old site has archived {segment} after the takeover')
        with self.deferring_failure():
            shows(self.old[0], 'patronictl why', 'belongs to another cluster')
        return contested

    def fail_back(self, writer: ContinuousWriter) -> None:
        self.page.section('Failback')
        leader = healthy(self.old)
        recycle_wal(self.old)
        rewinds = count_log_lines([leader], 'running pg_rewind')
        self.page.run(2)
        self.page.wait_for(3, 'streaming.*streaming.*streaming', 180)
        wait_for_replication(self.new, self.old)
        expect(count_log_lines([leader], 'running pg_rewind') != rewinds, f'{leader.name} was not rewound')
        writer.verify()

    def switch_back(self) -> None:
        say('site switchover')
        with ContinuousWriter(self.new + self.old) as writer:
            before = take_snapshot(writer, 'just before the site switchover')
            switch_over(self.new, self.old)
            between = take_snapshot(writer, 'between the site switchover and its takeover')
            wait_for_replication(self.old, self.new)
            self.old[0].run(TAKE_OVER, loud=True)
            self.check_restore(self.old, take_snapshot(writer, 'after the site switchover'))
            for snapshot in (before, between):
                self.check_restore(self.old, snapshot, only_if_listed=True)
            writer.verify()

    def expect_same_rows(self, description: str, primary_site: Nodes) -> None:
        """Compare every member and the end of the archive with the primary. No writer is allowed to run."""
        wait_for_replication(primary_site, [node for node in self.old + self.new if node not in primary_site])
        snapshot = Snapshot(description, 'latest', read_rows(current_primary(primary_site))[0])
        for node in self.old + self.new:
            expect(read_rows(node)[0] == snapshot.rows, f'{description}, {node.name} has other rows than the primary')
        self.check_restore(primary_site, snapshot)


def lose_all_nodes(site: Site, first: Nodes, second: Nodes) -> None:
    with ContinuousWriter(first) as writer:
        archived = end_archive(current_primary(first), 'the cluster that the runbook has restored')
        cut_power([*first, *second])
    nodes = [site.machine(f'pg{n}', n) for n in (1, 2, 3)]
    variables = f"REPOSITORY='{s3.URL}'\nexport {SECRETS}"
    nodes[0].run(f'install -m 600 <(echo {shlex.quote(variables)}) /root/repository.env')
    with Page('runbooks/all-nodes-lost.md', nodes) as page:
        page.section('Restoring the cluster')
        token = token_of(page.run(3))
        compare(read_rows(nodes[0])[0], archived)
        page.run(5, token=token)
        page.run(6)
        expect('No action needed' in (output := page.run(7)), output)
    healthy(nodes, nodes)
    role, hosts = writer.table.partition('.')[0], ','.join(node.address for node in nodes)
    nodes[1].run(f"psql -Xc 'INSERT INTO rows VALUES (0)' 'host={hosts} target_session_attrs=read-write dbname=postgres"
                 f" user={role} password={role} sslmode=verify-full sslrootcert=/etc/patroni/tls/ca.crt'")
    expect_restore(nodes[2], Snapshot('a backup of the restored cluster', 'latest', read_rows(current_primary(nodes))[0]))


def disaster(site: Site) -> None:
    if not s3.is_available():
        say('skipped: SeaweedFS is not installed')
        return
    chance = random.Random(site.options.seed)
    say(f'seed {site.options.seed}')
    with s3.s3_server(site):
        first, second, page = create_sites(site)
        rounds = Disaster(site, first, second, page, chance)
        variants = zip(chance.sample(BOOT_MOMENTS, 2), chance.sample((True, False), 2), strict=True)
        for number, (boot_moment, archive_is_ahead) in enumerate(variants, 1):
            say(f'round {number}: the old site boots {boot_moment} the takeover')
            rounds.run(boot_moment, archive_is_ahead)
        lose_all_nodes(site, first, second)
    expect(not rounds.failures, f'{len(rounds.failures)} checks have failed:\n' + '\n'.join(rounds.failures))
