"""Turns the members' log lines into events."""

import contextlib
import re
import threading
from collections.abc import Sequence

from lab.monitor import SUSPICIOUS

from .history import (
    BASE_BACKUP,
    DELTA_RESTORE,
    DIVERGED,
    DUPLICATE_TIMELINE,
    MISSING_WAL,
    PROMOTION,
    REWIND,
    SEALED_FAILOVER,
    SERVER_START,
    SHUTDOWN,
    Event,
    Finding,
    History,
)
from .node import Node
from .safeguards import FENCER, SAFEGUARDS

# PostgreSQL or a wrapper script writes these lines, so they are evidence that does not depend on the agent.
EVENTS = {
    name: re.compile(pattern)
    for name, pattern in {
        SHUTDOWN: r'LOG:  received \w+ shutdown request',
        'shutdown checkpoint': r'LOG:  shutting down',
        SERVER_START: r'LOG:  starting PostgreSQL',
        'checkpoint': r'LOG:  checkpoint starting: .*force',
        PROMOTION: r'LOG:  received promote request',
        'new timeline': r'LOG:  selected new timeline ID',
        'reload': r'LOG:  received SIGHUP',
        'streaming': r'LOG:  started streaming WAL',
        'on_reload': r'soak: on_reload',
        'postmaster launch': r'soak: starting postgres',
        BASE_BACKUP: r'soak: starting pg_basebackup',
        REWIND: r'soak: starting pg_rewind',
        DELTA_RESTORE: r'soak: starting pgbackrest(?=.* restore\b).* --delta',
        'pgbackrest': r'soak: starting pgbackrest',
    }.items()
}
MESSAGES = {
    DIVERGED: re.compile('forked off current database system timeline'),
    MISSING_WAL: re.compile(r'has already been removed|could not find previous WAL record'),
    SEALED_FAILOVER: re.compile('promoted self to leader in a sealed failover'),
    **{name: re.compile(safeguard.pattern) for name, safeguard in SAFEGUARDS.items()},
}


class LogFollower(threading.Thread):
    """`longest_delay` is the longest time for which this thread was not scheduled, and shows an overloaded machine."""

    def __init__(self, nodes: Sequence[Node], history: History) -> None:
        super().__init__(daemon=True)
        self._nodes, self._history, self._stopping = nodes, history, threading.Event()
        self.longest_delay = 0.0
        self._timeline_creators: dict[str, Node] = {}
        self._killed_by_agent: set[Node] = set()

    def run(self) -> None:
        with contextlib.ExitStack() as stack:
            files = {node: stack.enter_context(node.log.open('rb')) for node in self._nodes}
            incomplete, last = dict.fromkeys(self._nodes, b''), self._history.now
            while not self._stopping.wait(0.1):
                self.longest_delay, last = max(self.longest_delay, self._history.now - last), self._history.now
                for node, file in files.items():
                    *lines, incomplete[node] = (incomplete[node] + file.read()).split(b'\n')
                    for line in lines:
                        self._examine(node, line.decode(errors='replace'))

    def _examine(self, node: Node, line: str) -> None:
        # The servers of a drill do not lead the cluster under test.
        name = next((name for name, pattern in EVENTS.items() if pattern.search(line)), None)
        if name and (node.has_clients or name != PROMOTION):
            self._history.record_event(node.name, name)
        if 'ERROR: killing PostgreSQL' in line:
            self._killed_by_agent.add(node)
        elif name == SERVER_START:
            self._killed_by_agent.discard(node)
        for message, pattern in MESSAGES.items():
            # The fencer also reports processes that the agent has already killed, but that are blocked on storage.
            if pattern.search(line) and not (message == FENCER and node in self._killed_by_agent):
                self._history.messages.append(Event(self._history.now, node.name, message))
        if found := re.search(r'selected new timeline ID: (\d+)', line):
            creator, self._timeline_creators[found[1]] = self._timeline_creators.get(found[1], node), node
            if creator is not node:
                self._history.messages.append(Event(self._history.now, node.name, DUPLICATE_TIMELINE))
        if node.is_tested and SUSPICIOUS.search(line):
            self._history.findings.append(Finding('internal-error', self._history.now, f'{node.name} logged: {line[:200]}'))

    def stop(self) -> None:
        self._stopping.set()
