"""Transactions that change old pages, and the contents that result from them.

A full-page image from the new primary repairs a page that a replica has missed, and so hides the damage. The new version
therefore changes only the lower half of each table. The old version reads each row after its commit, so that the upgrade's
ANALYZE finds no hint bits to set.
"""

from __future__ import annotations

import contextlib
import hashlib
import random
import threading
from dataclasses import dataclass
from pathlib import Path

from soak.sql import Session

from .cluster import Cluster, Node
from .scenario import Scenario

ACCOUNTS, DOCUMENTS, JOBS = 1000, 200, 20000
# A table that no transaction changes. Its inode shows whether a replica has linked.
WITNESS = 'witness'
# The values of each table, by primary key.
Contents = dict[str, dict[int, str]]
QUERIES = {
    'journal': "SELECT id, '' FROM journal",
    'accounts': 'SELECT id, balance FROM accounts',
    'documents': "SELECT id, revision || ' ' || md5(body) FROM documents",
    'jobs': "SELECT id, '' FROM jobs",
    WITNESS: f"SELECT id, '' FROM {WITNESS}",
}
# The database "archive" is not changed. VACUUM FULL gives its relations file names that differ from their OIDs.
ARCHIVE = (
    'CREATE TABLE notes AS SELECT id, ARRAY[id % 7, id] AS tags FROM generate_series(1, 2000) id',
    'CREATE INDEX ON notes USING gin (tags); CREATE MATERIALIZED VIEW latest AS SELECT max(id) FROM notes',
    "SELECT count(lo_from_bytea(0, convert_to(repeat(md5(id::text), 300), 'utf8'))) FROM generate_series(1, 20) id",
    'VACUUM FULL notes, pg_largeobject',
)
ARCHIVE_DIGEST = """SET enable_seqscan = off; SELECT (SELECT sum(id) FROM notes WHERE tags @> '{3}'), (TABLE latest),
    (SELECT md5(string_agg(lo_get(oid), '' ORDER BY oid)) FROM pg_largeobject_metadata)"""
# PostgreSQL 17.12 sets the column option pg_attver, which 18.6 rejects.
RESET_COLUMN_OPTIONS = 'UPDATE pg_attribute SET attoptions = NULL WHERE attoptions IS NOT NULL'


def psql(node: Node, binaries: Path, database: str, *statements: str) -> str:
    options = [word for statement in statements for word in ('-c', statement)]
    return node.run(binaries / 'psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', '-h', node.dir, '-d', database, *options)


def create_schema(node: Node, scenario: Scenario, binaries: Path) -> str:
    """Return the digest of the database "archive"."""
    space = 'TABLESPACE extra' if scenario.has_tablespace else ''
    with node.session() as session:
        session.query('SET synchronous_commit = local')
        if space:
            session.query(f"CREATE TABLESPACE extra LOCATION '{node.cluster.shared}/tablespace'")
        session.query(f'CREATE DATABASE archive {space}')
        session.query(f"""
            CREATE TABLE journal (id int PRIMARY KEY);
            CREATE TABLE {WITNESS} AS SELECT generate_series(1, 1000) AS id;
            CREATE TABLE accounts (id int PRIMARY KEY, balance bigint, padding char(400))
                WITH (fillfactor = 30, autovacuum_enabled = off);
            INSERT INTO accounts SELECT generate_series(1, {ACCOUNTS}), 0, '';
            CREATE TABLE documents (id int PRIMARY KEY, revision int, body text) WITH (autovacuum_enabled = off) {space};
            ALTER TABLE documents ALTER body SET STORAGE EXTERNAL;
            CREATE INDEX ON documents (revision);
            INSERT INTO documents SELECT id, 0, repeat(md5(id::text), 100) FROM generate_series(1, {DOCUMENTS}) id;
            CREATE TABLE jobs (id int PRIMARY KEY {space and 'USING INDEX ' + space})
                WITH (fillfactor = 30, autovacuum_enabled = off);
            INSERT INTO jobs SELECT generate_series(1, {JOBS})""")
        if scenario.has_unlogged_table:
            session.query(f'CREATE UNLOGGED TABLE scratch (id serial PRIMARY KEY, body text) {space}')
            session.query("INSERT INTO scratch (body) SELECT 'old' FROM generate_series(1, 2000)")
        session.query('VACUUM FULL documents')
        session.query(f'VACUUM journal, accounts, documents, jobs, {WITNESS}')
        session.query(RESET_COLUMN_OPTIONS)
    psql(node, binaries, 'archive', 'SET synchronous_commit = local', *ARCHIVE, RESET_COLUMN_OPTIONS)
    return psql(node, binaries, 'archive', ARCHIVE_DIGEST)


def read_contents(session: Session) -> Contents:
    """A duplicate key has both of its values, so that it matches no expected value."""
    contents: Contents = {}
    for table, sql in QUERIES.items():
        rows = contents[table] = {}
        for key, value in session.query(sql):
            rows[int(key)] = f'{rows[int(key)]} and {value}' if int(key) in rows else value
    return contents


@dataclass
class Transaction:
    """The effects of transactions do not depend on their order."""

    id: int
    account: int
    document: int
    job: int
    is_acknowledged: bool = False

    @property
    def changes(self) -> str:
        return f"""INSERT INTO journal VALUES ({self.id});
            UPDATE accounts SET balance = balance + {self.id} WHERE id = {self.account};
            UPDATE documents SET revision = revision + 1 WHERE id = {self.document};
            DELETE FROM jobs WHERE id = {self.job}"""

    @property
    def reads(self) -> str:
        return f"""SELECT balance FROM accounts WHERE id = {self.account};
            SELECT revision FROM documents WHERE id = {self.document}; SELECT ctid FROM jobs WHERE id = {self.job}"""


class Workload(threading.Thread):
    """One client that writes to whichever member is a primary."""

    def __init__(self, cluster: Cluster, scenario: Scenario) -> None:
        super().__init__(daemon=True)
        self._cluster, self._scenario, self._random = cluster, scenario, random.Random(scenario.seed)
        self._stopping = threading.Event()
        self.transactions: list[Transaction] = []
        self.acknowledged = self.acknowledged_by_new_version = 0

    def run(self) -> None:
        while not self._stopping.wait(0.2):
            for node in self._cluster.nodes:
                if not (node.data / 'standby.signal').exists():
                    with contextlib.suppress(OSError), node.session(30) as session:
                        self._write(node, session)

    def _write(self, node: Node, session: Session) -> None:
        rows = session.query("SELECT current_setting('server_version_num')::int / 10000 WHERE NOT pg_is_in_recovery()")
        if not rows:
            return
        is_new = int(rows[0][0]) == self._scenario.new
        self._cluster.note(f'the client is connected to {node.name}, version {rows[0][0]}, after {self.acknowledged} commits')
        while not self._stopping.wait(0.02):
            keys = (self._random.randint(1, count // 2 if is_new else count) for count in (ACCOUNTS, DOCUMENTS, JOBS))
            account, document, job = keys
            transaction = Transaction(len(self.transactions) + 1, account, document, job)
            self.transactions.append(transaction)
            unlogged = '; UPDATE scratch SET body = body WHERE id = 1' if self._scenario.has_unlogged_table else ''
            session.query(transaction.changes + unlogged)
            transaction.is_acknowledged = True
            self.acknowledged += 1
            self.acknowledged_by_new_version += is_new
            if not is_new:
                session.query(transaction.reads)

    def stop(self) -> None:
        self._stopping.set()
        self.join(40)

    def expected_contents(self, journal: set[int]) -> Contents:
        """`journal` decides the outcome of the transactions that were not acknowledged."""
        committed = [one for one in self.transactions if one.is_acknowledged or one.id in journal]
        balances, revisions = dict.fromkeys(range(1, ACCOUNTS + 1), 0), dict.fromkeys(range(1, DOCUMENTS + 1), 0)
        for one in committed:
            balances[one.account] += one.id
            revisions[one.document] += 1
        return {
            'journal': {one.id: '' for one in committed},
            'accounts': {key: str(balance) for key, balance in balances.items()},
            'documents': {key: f'{revision} {_md5(_md5(str(key)) * 100)}' for key, revision in revisions.items()},
            'jobs': dict.fromkeys(set(range(1, JOBS + 1)) - {one.job for one in committed}, ''),
            WITNESS: dict.fromkeys(range(1, 1001), ''),
        }


def _md5(text: str) -> str:
    return hashlib.md5(text.encode()).hexdigest()
