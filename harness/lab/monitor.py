"""A cluster under write load whose invariants are checked while faults are injected."""
import argparse
import json
import re
import threading
import time

from . import Failed
from .cluster import Cluster
from .member import Member
from .processes import command_line, process_table
from .psql import Psql
from .wait import poll
from .writer import Writer

SUSPICIOUS = re.compile(r'please report|Fatal error|Crashed|Illegal instruction|precondition|stack dump|too many steps'
                        r'|(WARNING|ERROR|FATAL): ThreadSanitizer', re.IGNORECASE)
# Polling can make two servers appear writable for this many seconds during a correct switchover.
OVERLAP_TOLERANCE = 0.7


class MonitoredCluster(Cluster):
    """Detects split-brain, agent crashes, lost rows and leaked resources."""
    heal_timeout = 90

    def __init__(self, options: argparse.Namespace) -> None:
        super().__init__(options)
        self.lost: set[int] = set()
        self._writable_at = dict.fromkeys(self.members.values(), 0.0)

    def start(self) -> None:
        """Bootstrap the cluster, then start the writer and the monitoring threads."""
        self.prepare()
        first, *others = self.members.values()
        first.start()
        if not poll(self.primary, 300, 0.2):
            raise Failed('no primary after the bootstrap')
        for member in others:
            member.start()
        if first.query('CREATE TABLE rows (id bigint PRIMARY KEY)', 10) is None:
            raise Failed('cannot create a table')
        self.writer = self.make_writer()
        self.writer.start()
        for member in self.members.values():
            threading.Thread(target=self.watch_member, args=[member], daemon=True).start()
        threading.Thread(target=self._watch, daemon=True).start()

    def make_writer(self) -> Writer:
        """Return the workload. An override needs only `start`, `stop`, `acknowledged` and `has_written_since`."""
        psql = Psql(f'{self.bindir}/psql', self.conninfo())
        return Writer(lambda sql: psql.query(sql, 4) == [], interval=0.03, retry_interval=0.03, close=psql.close)

    def watch_member(self, member: Member) -> None:
        """Record when PostgreSQL itself is writable. A subclass that overrides this method must detect split-brain itself."""
        psql = member.psql()
        while not self.stopping.is_set():
            sent = time.monotonic()
            if psql.query('SELECT pg_is_in_recovery()', 1) == ['f']:
                self._writable_at[member] = sent
            time.sleep(0.2)
        psql.close()

    def _watch(self) -> None:
        violated_since = None
        while not self.stopping.is_set():
            now = time.monotonic()
            writable = [member for member, moment in self._writable_at.items() if now - moment < 0.5]
            names = ' and '.join(member.name for member in writable)
            if len(writable) < 2:
                violated_since = None
            else:
                violated_since = violated_since or now
                if now - violated_since > OVERLAP_TOLERANCE:
                    leaders = [member.name for member in writable if member.is_primary(timeout=0.5)]
                    self.fail(f'two servers accept writes: {names}; believing to lead: {leaders}')
            for member in self.members.values():
                if member.has_crashed():
                    self.fail(f'the agent of {member.name} has ended by itself: {member.process.returncode}')
            time.sleep(0.1)

    def health_problem(self, since: float) -> str | None:
        """Return None if all replicas are streaming on the primary's timeline and a write succeeded after `since`."""
        if not (leader := self.primary()):
            return 'no single primary'
        status, body = leader.request('cluster')
        if status != 200:
            return 'the primary does not tell the cluster'
        members = {member['name']: member for member in json.loads(body).get('members', [])}
        if set(members) != set(self.names):
            return f'members are {sorted(members)}'
        timeline = members[leader.name].get('timeline')
        for name, member in members.items():
            if name != leader.name and (member.get('state') != 'streaming' or member.get('timeline') != timeline):
                return f'{name} is {member.get("state")} on timeline {member.get("timeline")}, leader {leader.name} on {timeline}'
        count = leader.query("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", 3)
        if count != [str(self.size - 1)]:
            return f'{leader.name} streams to {count}'
        return None if self.writer.has_written_since(since) else 'nothing is written'

    def heal(self) -> float:
        """Wait until the cluster is healthy twice in a row, and return the elapsed seconds."""
        start, successes = time.monotonic(), 0
        while successes < 2:
            self.check()
            problem = self.health_problem(start)
            successes = 0 if problem else successes + 1
            if time.monotonic() > start + self.heal_timeout:
                raise Failed(f'not healed within {self.heal_timeout} s: {problem}')
            time.sleep(0.3)
        return time.monotonic() - start

    def inspect(self, may_lose: bool) -> None:
        """Check the rows, processes, logs, connections and slots of a healthy cluster."""
        if not (leader := self.primary()):
            return
        self.count_rows(leader, may_lose)
        self.inspect_processes()
        for member in self.members.values():
            for line in member.log.read_text(errors='replace').splitlines():
                if found := SUSPICIOUS.search(line):
                    raise Failed(f'{member.name} says {found[0]}: {line}')
            connections = member.query("SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'Patroni%'", 3)
            if connections and int(connections[0]) > 6:
                raise Failed(f'{connections[0]} connections of the agent of {member.name}')
            slots = member.query('SELECT slot_name FROM pg_replication_slots', 3)
            if slots and set(slots) - set(self.names):
                raise Failed(f'{member.name} has slots {slots}')

    def count_rows(self, leader: Member, may_lose: bool) -> None:
        """Add the acknowledged rows that `leader` lacks to `lost`."""
        acknowledged = set(self.writer.acknowledged)
        if (rows := leader.query('SELECT id FROM rows', 10)) is None:
            return
        if lost := acknowledged - {int(row) for row in rows} - self.lost:
            self.report(f'    {len(lost)} acknowledged rows are lost')
            if not may_lose:
                raise Failed(f'{len(lost)} acknowledged rows lost by something that must lose none')
        self.lost |= lost

    def inspect_processes(self) -> None:
        """Require one postmaster per member, no zombie below an agent, and no leftover PostgreSQL utility."""
        for _ in range(20):
            problem, table = None, process_table()
            commands = {pid: command_line(pid) for pid in table}
            agents = {member.process.pid for member in self.members.values()}
            for pid, (parent, state) in table.items():
                if state == 'Z' and parent in agents:
                    problem = f'defunct {pid} of agent {parent}'
            for member in self.members.values():
                servers = [pid for pid, line in commands.items() if re.match(rf'\S*postgres -D {member.data}', line)]
                postmasters = [pid for pid in servers if table[pid][0] not in servers]
                if len(postmasters) != 1:
                    problem = f'{member.name} has postmasters {postmasters}'
                if utilities := [line for line in commands.values() if f'{member.dir}/' in line
                                 and re.match(r'\S*(pg_basebackup|pg_rewind|pg_ctl|initdb)\b', line)]:
                    problem = f'left running: {utilities}'
            if not problem:
                return
            time.sleep(0.3)
        raise Failed(problem)

    def finish(self) -> None:
        """Require that every agent exits cleanly on SIGTERM and leaves no process behind."""
        self.writer.stop()
        self.stopping.set()
        self.report('the end: SIGTERM to all agents')
        for member in self.members.values():
            member.terminate()
        for member in self.members.values():
            member.wait_for_exit(40)
        # A fencer exits shortly after its agent.
        deadline = time.monotonic() + 3
        while left := [line for line in map(command_line, process_table())
                       if any(str(member.data) in line for member in self.members.values()) and 'psql' not in line]:
            if time.monotonic() > deadline:
                raise Failed(f'left behind: {left[0]}')
            time.sleep(0.1)
        self.report(f'well: {len(self.writer.acknowledged)} rows written, {len(self.lost)} lost')
