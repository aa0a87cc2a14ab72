"""Polling with a timeout."""
import time
from collections.abc import Callable
from typing import TypeVar

from . import Failed

T = TypeVar('T')


def wait_until(what: str, condition: Callable[[], T | None], timeout: float, interval: float = 0.1, progress: bool = False) -> T:
    """Return the first true value of `condition`, or raise `Failed`. With `progress`, print `what` every five seconds."""
    start, next_report = time.monotonic(), 5
    while not (value := condition()):
        elapsed = time.monotonic() - start
        if elapsed > timeout:
            raise Failed(f'not within {timeout} s: {what}')
        if progress and elapsed > next_report:
            print(f'    … {what} ({elapsed:.0f} s)', flush=True)
            next_report += 5
        time.sleep(interval)
    return value
