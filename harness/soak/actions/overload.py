"""A host that reaches one of its resource limits. Nothing fails, and a successor would get the same load."""

import contextlib
import os
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager

from ..history import OVERLOAD
from ..node import Node
from ..sql import Session
from .registry import Context, Skipped, action

MEGABYTE = 1 << 20
overload = action(OVERLOAD, weight=0, requires=lambda setup: setup.is_overloaded, runs_alone=True)


def _target(context: Context, *files: str) -> Node:
    """Return the step's node, whose cgroups must have `files`."""
    limits = context.node.limits
    for name in files:
        if name.partition('.')[0] not in limits.groups or not limits.file(name).exists():
            raise Skipped(f'no cgroup v1 controller provides {name}')
    return context.affect(context.node)


def _throttled(node: Node, name: str, rate: int) -> AbstractContextManager[None]:
    number = node.disk.path.stat().st_dev
    device = f'{os.major(number)}:{os.minor(number)}'
    return node.limits.applied(f'blkio.throttle.{name}_device', f'{device} {rate}', f'{device} 0')


@contextlib.contextmanager
def _sessions(node: Node, count: int) -> Iterator[list[Session]]:
    with contextlib.ExitStack() as stack:
        try:
            sessions = [stack.enter_context(node.session(120)) for _ in range(count)]
        except OSError as error:
            raise Skipped(str(error)) from error
        yield sessions


@contextlib.contextmanager
def _repeating(sessions: list[Session], statement: str, seconds: float) -> Iterator[None]:
    """Repeat a statement in every session, and wait for the end. A session fails if its server is stopped."""
    loop = f'DO $$ BEGIN WHILE clock_timestamp() < to_timestamp({time.time() + seconds}) LOOP {statement}; END LOOP; END $$'
    with ThreadPoolExecutor(len(sessions)) as pool:
        for session in sessions:
            pool.submit(session.query, loop)
        yield


@overload
def limit_memory(context: Context) -> None:
    """Scans of a table compete with the agent's code for a small page cache, on a volume with limited reads."""
    node = _target(context, 'memory.limit_in_bytes', 'blkio.throttle.read_iops_device')
    limits, room, end = node.limits, context.random.randint(8, 10), context.history.now + context.seconds
    hits, kills = limits.counter('memory.failcnt'), limits.counter('memory.oom_control', 'oom_kill')
    context.span.outcome = f'{room} MB of page cache'
    node.disk.sync()
    with (
        _sessions(node, 4) as sessions,
        _throttled(node, 'read_iops', 1000),
        _throttled(node, 'read_bps', 30 * MEGABYTE),
        _repeating(sessions, 'PERFORM sum(amount) FROM ledger', context.seconds),
        limits.applied('memory.limit_in_bytes', -1, -1),
    ):
        # The limit follows the memory that cannot be evicted, so every product has the same room.
        while context.history.now < end:
            cache = sum(limits.counter('memory.stat', key) for key in ('active_file', 'inactive_file'))
            # The kernel refuses a limit if it cannot evict enough pages at once.
            with contextlib.suppress(OSError):
                needed = limits.counter('memory.usage_in_bytes') - cache
                limits.file('memory.limit_in_bytes').write_text(str(needed + room * MEGABYTE))
            time.sleep(0.1)
            if limits.counter('memory.oom_control', 'oom_kill') > kills:
                raise Skipped('the kernel killed a process')
    if limits.counter('memory.failcnt') == hits:
        raise Skipped('the limit was not reached')


@overload
def limit_cpu(context: Context) -> None:
    """Long queries exhaust a CPU quota."""
    node, percent = _target(context, 'cpu.cfs_quota_us'), context.random.randint(10, 30)
    limits, context.span.outcome = node.limits, f'{percent}% of a CPU'
    hits = limits.counter('cpu.stat', 'nr_throttled')
    with (
        _sessions(node, 40) as sessions,
        # With these shares, the quota is the only limit even on a busy machine.
        limits.applied('cpu.shares', 8192, 1024),
        limits.applied('cpu.cfs_quota_us', limits.counter('cpu.cfs_period_us') * percent // 100, -1),
        _repeating(sessions, 'NULL', context.seconds),
    ):
        context.wait()
    if limits.counter('cpu.stat', 'nr_throttled') == hits:
        raise Skipped('the limit was not reached')


@overload
def limit_disk(context: Context) -> None:
    """The volume writes steadily at its limit, and commits queue behind a large file."""
    node, rate = _target(context, 'blkio.throttle.write_bps_device'), context.random.randint(2, 5)
    path, start, context.span.outcome = node.disk.path / 'dump', context.history.now, f'{rate} MB/s'
    command = ['dd', 'if=/dev/zero', f'of={path}', 'bs=1M', f'count={round(rate * context.seconds)}', 'conv=fsync']
    with _throttled(node, 'write_bps', rate * MEGABYTE):
        writer = node.spawn(node.sandbox.dir / 'dd.log', command, node.environment)
        with contextlib.suppress(subprocess.TimeoutExpired):
            writer.wait(context.seconds)
    writer.wait()
    path.unlink(missing_ok=True)
    if context.history.now < start + context.seconds / 2:
        raise Skipped('the limit was not reached')
