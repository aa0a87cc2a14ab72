"""A client that measures for how long a Service accepts no writes on new connections."""

import itertools
import threading
import time
from dataclasses import dataclass

from lab.libpq import LibpqSession


@dataclass
class Attempt:
    start: float
    end: float | None = None
    succeeded: bool = False


class ConnectingWriter(threading.Thread):
    """Opens a connection for one INSERT every `interval` seconds. Attempts overlap, so one that hangs does not delay the next."""

    def __init__(self, conninfo: str, interval: float) -> None:
        super().__init__(daemon=True)
        self._conninfo, self._interval, self._stopping = conninfo, interval, threading.Event()
        self._attempts: list[Attempt] = []
        self.acknowledged: set[str] = set()
        self.start()

    def run(self) -> None:
        while not self._stopping.wait(self._interval):
            self._attempts.append(attempt := Attempt(time.monotonic()))
            # `lab.pods.Writer` uses the positive identifiers.
            threading.Thread(target=self._write, args=(attempt, str(-len(self._attempts))), daemon=True).start()

    def _write(self, attempt: Attempt, identifier: str) -> None:
        session = LibpqSession(self._conninfo)
        if session.execute(f'INSERT INTO ledger VALUES ({identifier})'):
            self.acknowledged.add(identifier)
            attempt.succeeded = True
        attempt.end = time.monotonic()
        session.close()

    def is_steady(self, since: float, count: int = 20) -> bool:
        """Return whether `count` consecutive attempts have succeeded since that time, and no later one has failed."""
        attempts = [attempt for attempt in self._attempts if attempt.start > since]
        failures = [index for index, attempt in enumerate(attempts) if attempt.end and not attempt.succeeded]
        later = attempts[max(failures, default=-1) + 1:]
        return sum(attempt.succeeded for attempt in later[:count]) == count

    def downtime(self, since: float) -> float:
        """Return the longest time without an acknowledged write."""
        times = sorted(attempt.end for attempt in self._attempts if attempt.succeeded and attempt.end and attempt.end > since)
        return max(after - before for before, after in itertools.pairwise([since, *times, time.monotonic()]))

    def interruptions(self, since: float, count: int = 20) -> list[tuple[float, float]]:
        """Return the periods in which attempts failed or stalled, each from the write before it to the write after it.

        An attempt has stalled if it has outlasted the start of `2 * count` others. A period ends with `count` good attempts in a row.
        """
        attempts, now = [attempt for attempt in self._attempts if attempt.start > since], time.monotonic()
        groups: list[list[int]] = []
        for index, attempt in enumerate(attempts):
            stalled = index + 2 * count < len(attempts) and (attempt.end or now) > attempts[index + 2 * count].start
            if stalled or (attempt.end and not attempt.succeeded):
                if not groups or index - groups[-1][-1] > count:
                    groups.append([])
                groups[-1].append(index)
        return [(attempts[group[0] - 1].start if group[0] else since,
                 min((attempt.end for attempt in attempts[group[-1]:] if attempt.succeeded and attempt.end), default=now))
                for group in groups]

    def failures(self, since: float) -> int:
        return sum(not attempt.succeeded for attempt in self._attempts if attempt.end and attempt.end > since)

    def stop(self) -> None:
        self._stopping.set()
        self.join()
