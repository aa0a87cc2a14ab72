"""A random history of changes and restores. Each restore is compared with the model."""

from __future__ import annotations

import itertools
import json
import shlex
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime

from lab import Failed
from lab.member import Member

from .cluster import RestorableCluster
from .model import Commit, State, Target

LOCK_TABLE_SIZE = """SELECT current_setting('max_locks_per_transaction')::int * sum(setting::int) FROM pg_settings
    WHERE name IN ('max_connections', 'max_worker_processes', 'max_wal_senders')"""


def _time_option(moment: float) -> tuple[str, str]:
    return '--to', datetime.fromtimestamp(moment, UTC).isoformat()


def _connection_options(member: Member) -> list[str]:
    return ['-h', member.address, '-p', str(member.port), '-U', 'postgres']


class History:
    def __init__(self, cluster: RestorableCluster) -> None:
        self._cluster, self._random, self._numbers = cluster, cluster.random, itertools.count(1)
        self._state = State({'postgres': {}})
        # The times of all branches, because a time selects the branch that was live.
        self._times: list[Target] = []
        self._server: list[str] = []
        # The contents at the latest restore point. All restore points have the same name.
        self._restore_point: State | None = None

    def play(self, rounds: int) -> None:
        self._cluster.start()
        self._connect()
        # A backup's end time has whole seconds.
        time.sleep(1)
        steps = [self._insert] * 4 + [self._create_table, self._drop_table, self._truncate, self._write_concurrently]
        steps += [self._create_database, self._drop_database] * 2 + [self._switch_over, self._back_up, self._switch_segment]
        steps += [self._fail_over, self._cluster.drop_recorded_switch, self._rebuild, self._rebuild, self._create_restore_point]
        for number in range(1, rounds + 1):
            for step in self._random.choices(steps, k=self._random.randint(5, 12)):
                self._times.append(Target(_time_option(time.time()), self._state))
                step()
            self._random.choice([self._restore, self._restore, self._restore_and_undo, self._copy])(self._choose_target())
            self._cluster.report(f'round {number} passed')

    def _connect(self) -> None:
        self._primary = self._cluster.wait_until_healthy()
        self._server = _connection_options(self._primary)

    def _sql(self, statement: str, database: str = 'postgres') -> list[str]:
        self._cluster.report(f'{database}: {statement}')
        return self._cluster.sql(self._server, statement, database)

    def _commit(self, database: str, table: str, statement: str, rows: frozenset[int] | None) -> None:
        (xid,) = self._sql(f'{statement}; SELECT txid_current()', database)
        after = self._state.with_table(database, table, rows)
        self._state = replace(after, commits=(*after.commits, Commit(xid, self._state, after)))

    def _create_table(self) -> None:
        table = f't{next(self._numbers)}'
        self._commit(self._random.choice(sorted(self._state.contents)), table, f'CREATE TABLE {table} (n int)', frozenset())

    def _choose_table(self) -> tuple[str, str, frozenset[int]]:
        contents = self._state.contents
        if tables := [(name, table, rows) for name in sorted(contents) for table, rows in sorted(contents[name].items())]:
            return self._random.choice(tables)
        self._create_table()
        return self._choose_table()

    def _insert(self) -> None:
        (database, table, rows), row = self._choose_table(), next(self._numbers)
        self._commit(database, table, f'INSERT INTO {table} VALUES ({row})', rows | {row})

    def _truncate(self) -> None:
        database, table, _ = self._choose_table()
        self._commit(database, table, f'TRUNCATE {table}', frozenset())

    def _drop_table(self) -> None:
        database, table, _ = self._choose_table()
        self._commit(database, table, f'DROP TABLE {table}', None)

    def _write_concurrently(self) -> None:
        """Add a target in the middle of overlapping commits."""
        database, table, rows = self._choose_table()

        def insert(row: int) -> tuple[int, float, float]:
            sent = time.time()
            self._cluster.sql(self._server, f'INSERT INTO {table} VALUES ({row})', database)
            return row, sent, time.time()

        with ThreadPoolExecutor(3) as pool:
            writes = list(pool.map(insert, list(itertools.islice(self._numbers, 15))))
        moment = self._random.choice(writes)[2]
        state = self._state.with_table(database, table, rows | {row for row, _, end in writes if end <= moment})
        uncertain = frozenset(row for row, sent, end in writes if sent <= moment < end)
        self._times.append(Target(_time_option(moment), replace(state, uncertain=uncertain)))
        self._state = self._state.with_table(database, table, rows | {row for row, _, _ in writes})

    def _create_database(self) -> None:
        name = f'd{next(self._numbers)}'
        self._sql(f'CREATE DATABASE {name}')
        self._state = self._state.with_database(name, {})

    def _drop_database(self) -> None:
        if names := sorted(set(self._state.contents) - {'postgres'}):
            name = self._random.choice(names)
            # The time just before this statement is the target that operators need most.
            self._times += [self._times[-1]] * 4
            self._sql(f'DROP DATABASE {name}')
            self._state = self._state.with_database(name, None)

    def _switch_segment(self) -> None:
        self._sql('SELECT pg_switch_wal()')

    def _control(self, *arguments: str) -> str:
        self._cluster.report('patronictl ' + ' '.join(arguments))
        return self._cluster.control(*arguments)

    def _switch_over(self) -> None:
        self._control('switchover', '--leader', self._primary.name, '--force')
        self._connect()

    def _fail_over(self) -> None:
        statement = f'CREATE TABLE lost{next(self._numbers)} (n int)'
        self._cluster.report(f'failing over, and losing: {statement}')
        self._cluster.fail_over_losing(statement)
        self._connect()
        # A time before the new primary's first commit would include the lost commit.
        self._insert()

    def _back_up(self) -> None:
        self._control('backup', '--type', self._random.choice(['full', 'diff']))

    def _create_restore_point(self) -> None:
        self._sql("SELECT pg_create_restore_point('deployment')")
        self._restore_point = self._state

    def _has_backup_of_primary(self) -> bool:
        (segment,) = self._cluster.sql(self._server, 'SELECT pg_walfile_name(pg_current_wal_lsn())')
        listing = json.loads(self._cluster.control('backup', 'list', '--format', 'json'))
        return any(backup['timeline'] == int(segment[:8], 16) for backup in listing['backups'])

    def _rebuild(self) -> None:
        """The replica must use the expected method, have every row when it is ready, and keep no second copy."""
        (replica,) = self._cluster.replicas()
        kept, had_backup = set(replica.dir.glob('data-timeline-*')), self._has_backup_of_primary()
        log_size = len(replica.log.read_text())
        output = self._control('reinit', 'shop', replica.name, '--force', '--wait')
        is_restored = 'restoring backup' in output and 'base backup' not in output
        # A scheduled backup can finish in the meantime.
        if 'is completed' not in output or is_restored not in (had_backup, self._has_backup_of_primary()):
            raise Failed(f'unexpected rebuild with{"" if had_backup else "out"} a backup of the primary: {output}')
        self._compare(_connection_options(replica), self._state)
        # A promotion needs that file, also if the leader fails before the replica has connected to it.
        if is_restored and 'fetching timeline history file' in replica.log.read_text()[log_size:]:
            raise Failed(f'{replica.name} has started without the history file of its timeline')
        if set(replica.dir.glob('data-timeline-*')) != kept:
            raise Failed(f'the rebuild has changed the previous data of {replica.name}')
        self._connect()

    def _recreate_dcs(self) -> None:
        self._cluster.report('re-creating the DCS')
        self._cluster.recreate_dcs()
        self._connect()

    def _choose_target(self) -> Target:
        if self._restore_point and self._random.random() < 0.2:
            return Target(('--to', 'deployment'), self._restore_point)
        if self._state.commits and self._random.random() < 0.2:
            commit = self._random.choice(self._state.commits)
            option, state = self._random.choice([('--to', commit.after), ('--before', commit.before)])
            return Target((option, f'xid:{commit.xid}'), state)
        return self._random.choice(self._random.choice([self._times, self._times[-15:]]))

    def _compare(self, server: list[str], expected: State) -> State:
        actual = self._cluster.read_contents(server)
        if not expected.matches(actual):
            raise Failed(f'expected {expected.contents}, but found {actual}')
        return State(actual, commits=expected.commits)

    def _replace_data(self, options: tuple[str, ...], expected: State) -> None:
        self._control('restore', *options, '--force')
        self._connect()
        self._state = self._compare(self._server, expected)
        self._check_that_clone_precedes_backup()

    def _check_that_clone_precedes_backup(self) -> None:
        (replica,) = self._cluster.replicas()
        # Each line begins with its time.
        cloned = max((line for line in replica.log.read_text().splitlines() if 'replica has been created' in line), default='')
        since_start = self._primary.log.read_text().rpartition('database system is ready to accept connections')[2]
        if any('starting a backup' in line and line < cloned for line in since_start.splitlines()):
            raise Failed(f'a backup has started before {replica.name} was cloned')

    def _restore(self, target: Target) -> None:
        # Otherwise a long history would fill the disk.
        self._control('restore', '--delete-previous', '--force')
        self._replace_data(target.options, target.state)

    def _restore_and_undo(self, target: Target) -> None:
        previous = self._state
        self._restore(target)
        self._insert()
        self._times.append(Target(_time_option(time.time()), self._state))
        for step in self._random.sample([self._recreate_dcs, self._rebuild], self._random.randint(0, 2)):
            step()
        self._replace_data(('--undo',), previous)

    def _copy(self, target: Target) -> None:
        (command,) = (line for line in self._control('restore', '--copy', *target.options).splitlines() if ' psql ' in line)
        copy = shlex.split(command)[1:]
        self._compare(copy, target.state)
        if int(self._cluster.sql(copy, LOCK_TABLE_SIZE)[0]) < int(self._cluster.sql(self._server, LOCK_TABLE_SIZE)[0]):
            raise Failed('pg_dump can lock fewer tables in the copy than in the cluster')
        self._control('restore', '--delete-copy', '--force')
        self._compare(self._server, self._state)
