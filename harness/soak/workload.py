"""The clients of a run."""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Callable, Sequence

from .cluster_setup import Setup
from .history import EARLY_REPLAY, LOCAL_ROWS, READ_ONLY_PRIMARY, ROWS, Event, History, Term, Write
from .node import Node
from .sql import Session

LOCAL_COMMIT = '-c synchronous_commit=local'
# A frozen server responds when it resumes, and that response is evidence.
SESSION_TIMEOUT = 600
REPLICA_STATE = """SELECT pg_is_in_recovery(), (SELECT status FROM pg_stat_wal_receiver), pg_last_wal_receive_lsn(),
    (SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'consumer' AND wal_status <> 'lost'),
    extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp()),
    pg_last_xact_replay_timestamp() > pg_postmaster_start_time()"""
# Updates of existing pages reveal a rewind or a restore that has missed a block.
ACCOUNTS = 2000
# A full-page write repairs a wrong page on a replica. So each row of `ledger` has a page of its own, and is updated only once.
LEDGER_ROWS = 2000
# Reading this many pages evicts all others from small shared buffers.
EVICTING_READ = 'SELECT sum(amount) FROM ledger WHERE id <= 600'


class Workload:
    """Every server has its own clients, which write to it for as long as it accepts writes, whatever its role should be."""

    def __init__(self, setup: Setup, nodes: Sequence[Node], history: History, interval: float, writers: int) -> None:
        self._setup, self._nodes, self._history, self._interval, self._writers = setup, nodes, history, interval, writers
        self._ids, self._stopping = itertools.count(1), threading.Event()
        self._unused_ledger_rows = iter(range(LEDGER_ROWS, 0, -1))
        # The last time at which each replica's received LSN changed.
        self.received_at: dict[str, float] = {}
        # The replicas that had no copy of the consumer's slot when they were last observed.
        self._without_slot: set[str] = set()
        self._last_seen_as_primary: set[Node] = set()

    def create_schema(self, primary: Node) -> None:
        tablespace = 'TABLESPACE extra' if self._setup.has_tablespace else ''
        with primary.session(120, LOCAL_COMMIT) as session:
            if tablespace:
                session.query(f"CREATE TABLESPACE extra LOCATION '{primary.sandbox.dir}/mnt/tablespace'")
            session.query(
                f'CREATE TABLE {ROWS} (id bigint PRIMARY KEY) {tablespace}; CREATE TABLE {LOCAL_ROWS} (id bigint PRIMARY KEY);'
                'CREATE TABLE lookup (value int); CREATE TABLE bulk (value text); CREATE TABLE sentinels (value text);'
                f'CREATE TABLE accounts (id int PRIMARY KEY, balance int, note text) {tablespace}; CREATE EXTENSION amcheck;'
                f'INSERT INTO accounts SELECT id, 0, md5(id::text) FROM generate_series(1, {ACCOUNTS}) id;'
                'CREATE TABLE ledger (id int PRIMARY KEY, amount int, note char(500)) WITH (fillfactor=10, autovacuum_enabled=off);'
                f"INSERT INTO ledger SELECT id, 0, '' FROM generate_series(1, {LEDGER_ROWS}) id"
            )
            # Otherwise the first read of a page would set hint bits, and so cause a full-page write.
            session.query('VACUUM FREEZE ledger')

    def start(self) -> None:
        for node in self._nodes:
            self._start_client(node, self._probe, LOCAL_COMMIT)
            self._start_client(node, self._change_schema, '-c lock_timeout=2s')
            self._start_client(node, self._update, f'{LOCAL_COMMIT} -c enable_seqscan=off -c enable_bitmapscan=off')
            for number in range(self._writers):
                self._start_client(node, self._write_briefly if number % 2 else self._write)

    def stop(self) -> None:
        self._stopping.set()

    def _start_client(self, node: Node, client: Callable[[Node, Session], None], settings: str = '') -> None:
        def run() -> None:
            while not self._stopping.is_set():
                if (node.is_primary and node.has_clients) or client == self._probe:
                    with contextlib.suppress(OSError), node.session(SESSION_TIMEOUT, settings) as session:
                        client(node, session)
                if client == self._probe:
                    self._observe(node, is_primary=False, is_streaming=False)
                self._stopping.wait(2 * self._interval if client == self._probe else self._interval)

        threading.Thread(target=run, daemon=True).start()

    def insert(self, node: Node, session: Session, table: str) -> Write:
        """Insert a row. The result is an acknowledged commit unless the session is in a transaction."""
        row, sent = next(self._ids), self._history.now
        ((timeline, started, names),) = session.query(
            f'INSERT INTO {table} VALUES ({row}) RETURNING left(pg_walfile_name(pg_current_wal_insert_lsn()), 8), '
            "pg_postmaster_start_time(), current_setting('synchronous_standby_names')"
        )
        return Write(table, row, sent, self._history.now, Term(node.name, int(timeline, 16), started), names)

    def _observe(self, node: Node, is_primary: bool, is_streaming: bool) -> None:
        if is_primary != node.is_primary:
            self._history.record_event(node.name, 'became primary' if is_primary else 'stopped writing')
        if node.is_streaming and not is_streaming:
            self._history.record_event(node.name, 'stopped streaming')
        node.is_primary, node.is_streaming = is_primary, is_streaming
        if is_primary or is_streaming:
            node.wal_at_crash = None

    def _probe(self, node: Node, session: Session) -> None:
        """Wait until the server is a primary, then commit without waiting for a standby."""
        previous_lsn = None
        while (state := session.query(REPLICA_STATE)[0])[0] == 't':
            self._observe(node, is_primary=False, is_streaming=state[1] == 'streaming')
            if node in self._last_seen_as_primary and node.request('primary', timeout=1)[0] == 200:
                self._history.messages.append(Event(self._history.now, node.name, READ_ONLY_PRIMARY))
            self._last_seen_as_primary.discard(node)
            if state[2] != previous_lsn:
                self.received_at[node.name], previous_lsn = self._history.now, state[2]
            (self._without_slot.add if state[3] == '0' else self._without_slot.discard)(node.name)
            # The delay does not apply before a new copy is consistent.
            if state[5] == 't' and float(state[4]) < node.apply_delay - 1 and self._has_recent_row(node, session):
                self._history.messages.append(Event(self._history.now, node.name, EARLY_REPLAY))
            if self._stopping.wait(2 * self._interval):
                return
        while not node.has_clients and session.query('SELECT 1') and not self._stopping.wait(2 * self._interval):
            self._observe(node, is_primary=True, is_streaming=False)
        if self._setup.has_consumer and node.name in self._without_slot:
            self._without_slot.remove(node.name)
            self._history.record_event(node.name, 'promoted without the slot')
        self._last_seen_as_primary.add(node)
        while not self._stopping.is_set():
            self._observe(node, is_primary=True, is_streaming=False)
            self._history.writes.append(self.insert(node, session, LOCAL_ROWS))
            self._stopping.wait(self._interval)

    def _has_recent_row(self, node: Node, session: Session) -> bool:
        """The time of the last replayed transaction is not enough, because PostgreSQL does not delay a rollback."""
        ((newest,),) = session.query(f'SELECT max(id) FROM {LOCAL_ROWS}')
        since = self._history.now - (node.apply_delay - 1)
        return any(str(write.id) == newest and write.sent > since for write in self._history.writes[-200:])

    def _write(self, node: Node, session: Session) -> None:
        while not self._stopping.is_set():
            self._history.writes.append(self.insert(node, session, ROWS))
            self._stopping.wait(self._interval)

    def _write_briefly(self, node: Node, session: Session) -> None:
        """Use a session for a few commits only, because a server might treat new sessions differently."""
        for _ in range(10):
            self._history.writes.append(self.insert(node, session, ROWS))
            self._stopping.wait(2 * self._interval)

    def _update(self, _node: Node, session: Session) -> None:
        while not self._stopping.wait(1):
            session.query(f'UPDATE accounts SET balance = balance + 1 WHERE id = (SELECT (random() * {ACCOUNTS})::int)')
            session.query(f'UPDATE ledger SET amount = id WHERE id = {next(self._unused_ledger_rows, 0)}')
            session.query(EVICTING_READ)

    def _change_schema(self, _node: Node, session: Session) -> None:
        """Take an exclusive lock regularly. Its replay conflicts with long queries on the replicas."""
        while not self._stopping.wait(1.5):
            session.query('DROP INDEX IF EXISTS lookup_value; CREATE INDEX lookup_value ON lookup (value)')
