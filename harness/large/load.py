"""The write load, which also measures the write downtime."""

from __future__ import annotations

import contextlib
import itertools
import random
import threading
import time
from collections.abc import Sequence

from lab import Failed
from lab.wait import wait_until

from .cluster import HOT_TABLES, TIMEOUT, Server

CLIENTS, INTERVAL = 4, 0.02


class Load:
    """Each server has local clients that write while it is a primary, so the downtime includes no client timeout."""

    def __init__(self, servers: Sequence[Server], rows: int) -> None:
        self._rows, self._ids, self._stopping = rows, itertools.count(), threading.Event()
        self._commits: list[tuple[float, int]] = []
        for server in [*servers] * CLIENTS:
            threading.Thread(target=self._write, args=(server,), daemon=True).start()

    def _write(self, server: Server) -> None:
        while not self._stopping.wait(2 * INTERVAL):
            with contextlib.suppress(OSError), server.session() as session:
                while session.query('SELECT pg_is_in_recovery()') == [['t']] and not self._stopping.wait(2 * INTERVAL):
                    pass
                while not self._stopping.wait(INTERVAL):
                    row, table, key = next(self._ids), random.randrange(HOT_TABLES), random.randint(1, self._rows)
                    session.query(f'UPDATE t{table} SET n = n + 1 WHERE id = {key}; INSERT INTO rows VALUES ({row})')
                    self._commits.append((time.monotonic(), row))

    def downtime(self, start: float) -> float:
        """Wait for a commit, and return the longest interval between two commits since `start`."""
        now = time.monotonic()
        wait_until('a commit is acknowledged', lambda: self._commits and self._commits[-1][0] > now, TIMEOUT, 0.02)
        times = sorted(moment for moment, _ in self._commits)
        return max(after - before for before, after in itertools.pairwise(times) if after > start)

    def stop(self) -> None:
        self._stopping.set()

    def verify(self, primary: Server) -> int:
        """Verify that the primary has every acknowledged row, and return their number."""
        acknowledged = {row for _, row in self._commits}
        if lost := acknowledged - {int(row) for (row,) in primary.query('SELECT id FROM rows')}:
            raise Failed(f'{len(lost)} acknowledged rows are lost')
        return len(acknowledged)
