"""Polling with a timeout."""
from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

from . import Failed

T = TypeVar('T')


def poll(condition: Callable[[], T | None], timeout: float, interval: float = 0.1) -> T | None:
    """Return the first true value of `condition`, or None after the timeout."""
    deadline = time.monotonic() + timeout
    while not (value := condition()):
        if time.monotonic() > deadline:
            return None
        time.sleep(interval)
    return value


def wait_until(what: str, condition: Callable[[], T | None], timeout: float, interval: float = 0.1) -> T:
    """Like `poll`, but raise `Failed` after the timeout."""
    if (value := poll(condition, timeout, interval)) is None:
        raise Failed(f'not within {timeout} s: {what}')
    return value
