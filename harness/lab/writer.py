"""A client that measures write downtime and data loss."""
import threading
import time
from collections.abc import Callable


class Writer(threading.Thread):
    """Inserts one row per transaction into the table `rows`, and records the ID and the time of each acknowledged commit.

    `execute` returns whether a statement was acknowledged. `close` runs on the writer's thread after the last statement.
    """

    def __init__(self, execute: Callable[[str], bool], interval: float, retry_interval: float,
                 close: Callable[[], None] = lambda: None) -> None:
        super().__init__(daemon=True)
        self._execute, self._close, self._stopping = execute, close, threading.Event()
        self._interval, self._retry_interval = interval, retry_interval
        self.acknowledged: list[int] = []
        self.times: list[float] = []

    def run(self) -> None:
        row = 0
        while not self._stopping.is_set():
            row += 1
            if succeeded := self._execute(f'INSERT INTO rows VALUES ({row})'):
                self.times.append(time.monotonic())
                self.acknowledged.append(row)
            time.sleep(self._interval if succeeded else self._retry_interval)
        self._close()

    def stop(self) -> None:
        self._stopping.set()
        self.join(15)

    @property
    def last(self) -> float:
        """The monotonic time of the latest acknowledged commit, or 0."""
        return self.times[-1] if self.times else 0.0

    def has_written_since(self, moment: float) -> bool:
        return self.last > moment

    def longest_gap(self) -> float:
        return max((after - before for before, after in zip(self.times, self.times[1:])), default=0.0)
