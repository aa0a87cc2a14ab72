"""A logical replication consumer that follows the primary."""

from __future__ import annotations

import re
import threading

from lab.wait import poll

from .cluster import Cluster
from .history import ROWS, History
from .node import Node

CHANGES = f"""SELECT max(lsn) FILTER (WHERE data LIKE 'COMMIT%'),
    string_agg(substring(data FROM '^table public.{ROWS}: INSERT: id.bigint.:(\\d+)'), ',')
    FROM pg_logical_slot_peek_changes('consumer', NULL, NULL)"""


class Consumer(threading.Thread):
    """Confirms changes only after it has recorded them, so the slot must deliver every commit at least once."""

    def __init__(self, cluster: Cluster, history: History) -> None:
        super().__init__(daemon=True)
        self.cluster, self._history, self._stopping = cluster, history, threading.Event()
        self.received: set[int] = set()
        # The time at which the last successful read began.
        self.read_at: float | None = None
        self.error = ''

    @property
    def has_lost_slot(self) -> bool:
        """Whether PostgreSQL has reported that the slot can never deliver its changes."""
        return bool(re.search('has already been removed|can no longer|cannot read from logical', self.error))

    @property
    def lacks_slot(self) -> bool:
        return 'does not exist' in self.error

    def run(self) -> None:
        while not self._stopping.wait(2):
            if node := self.cluster.primary:
                try:
                    self._read(node)
                except OSError as error:
                    self.error = str(error)

    def _read(self, node: Node) -> None:
        with node.session(60) as session:
            start = self._history.now
            ((lsn, ids),) = session.query(CHANGES)
            self.received.update(int(row) for row in ids.split(',') if row)
            self.read_at, self.error = start, ''
            if lsn:
                session.query(f"SELECT pg_replication_slot_advance('consumer', '{lsn}')")

    def wait_until_ready(self) -> bool:
        """Wait until the slot can be read, and the copy on every failover candidate has reached its current position."""
        start, position = (
            self._history.now,
            "SELECT confirmed_flush_lsn - '0/0' FROM pg_replication_slots WHERE slot_name = 'consumer'",
        )

        def lsn(node: Node | None) -> int:
            rows = node.query(position) if node else None
            return int(rows[0][0] or 0) if rows else 0

        if not poll(lambda: (self.read_at or 0) > start, 120, 0.5):
            return False
        target = lsn(self.cluster.primary)
        replicas = [node for node in self.cluster.replicas if 'nofailover' not in node.tags]
        return bool(poll(lambda: all(lsn(node) >= target for node in replicas), 180, 1))

    def stop(self) -> None:
        self._stopping.set()
