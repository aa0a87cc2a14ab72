"""Application sessions that never retry silently, for tests that count disconnections as well as lost commits."""

import contextlib
import itertools
import threading
import time

from lab.psql import Psql

from .checks import expect
from .site import ENVIRONMENT, say, until

TABLE = 'CREATE TABLE ledger (id bigint PRIMARY KEY)'
ROW_IDS = itertools.count()


class Session(threading.Thread):
    """One psql process on `machine`. An error ends the process, is recorded, and makes the session connect again."""

    def __init__(self, machine, conninfo, is_slow):
        super().__init__(daemon=True)
        self.is_slow, self.stopping = is_slow, threading.Event()
        self.acknowledged, self.errors, self.longest_delay = [], 0, 0
        self.log = machine.site.work / f'{self.name}.log'
        self.log.touch()
        self.psql = Psql('/usr/lib/postgresql/15/bin/psql', conninfo)
        enter = ['nsenter', '-t', str(machine.first), '-m', '-n', '-r', '-w', *ENVIRONMENT, 'HOME=/root']
        self.psql.command[:0] = ['sh', '-c', 'exec "$@" 2>>"$0"', str(self.log), *enter]

    def run(self):
        while not self.stopping.is_set():
            row, began = next(ROW_IDS), time.monotonic()
            statement = f'INSERT INTO ledger VALUES ({row})'
            if self.is_slow:
                statement = f'BEGIN; {statement}; SELECT pg_sleep(0.1); COMMIT'
            if self.psql.query(statement, 90) is None:
                self.errors += 1
                time.sleep(0.5)
            else:
                self.acknowledged.append(row)
            self.longest_delay = max(self.longest_delay, time.monotonic() - began)
            time.sleep(0.1)
        self.psql.close()


class Sessions:
    """A session for each connection string, which writes while the `with` block runs. Every third has long transactions."""

    def __init__(self, machine, conninfos):
        self.all = [Session(machine, conninfo, number % 3 == 0) for number, conninfo in enumerate(conninfos)]

    def __enter__(self):
        for session in self.all:
            session.start()
        return self

    def __exit__(self, *_):
        for session in self.all:
            session.stopping.set()
        for session in self.all:
            session.join(100)

    def wait_for_commits(self):
        """Two commits, because the first might have started before this call."""
        wanted = [len(session.acknowledged) + 2 for session in self.all]

        def check():
            behind = [session for session, count in zip(self.all, wanted) if len(session.acknowledged) < count]
            expect(not behind, f'{len(behind)} sessions cannot write: {self.messages()}')

        until(check, 120)

    def messages(self):
        return sorted({line.strip() for session in self.all for line in session.log.read_text().splitlines()})

    @contextlib.contextmanager
    def during(self, event, disconnects=False):
        """Fails if a session gets an error in the block, or with `disconnects` if none does. None permits both.

        All sessions must write afterwards.
        """
        self.wait_for_commits()
        before = [session.errors for session in self.all]
        for session in self.all:
            session.longest_delay = 0
            session.log.write_text('')
        yield
        self.wait_for_commits()
        failed = sum(session.errors > errors for session, errors in zip(self.all, before))
        delay = max(session.longest_delay for session in self.all)
        say(f'{event}: {failed} of {len(self.all)} sessions had an error, longest delay {delay:.1f} s')
        expect(disconnects in (None, bool(failed)), f'{event}: {failed} sessions had an error: {self.messages()}')

    def verify(self, primary):
        """Reads the table through the primary's Unix socket, so that the result does not depend on a pooler."""
        acknowledged = {row for session in self.all for row in list(session.acknowledged)}
        stored = primary.run("cd /; runuser -u postgres -- psql -XAt app -c 'SELECT id FROM ledger'")
        lost = acknowledged - set(map(int, stored.split()))
        expect(acknowledged and not lost, f'{len(lost)} of {len(acknowledged)} acknowledged rows are lost')
        say(f'{len(acknowledged)} acknowledged rows, none lost')
