"""Process inspection through /proc, and signals by process ID."""
from __future__ import annotations

import contextlib
import os
import subprocess
import time
from pathlib import Path

Process = subprocess.Popen[bytes]


def command_line(pid: int) -> str:
    """Return the arguments separated by spaces, or an empty string if the process has exited."""
    try:
        return Path(f'/proc/{pid}/cmdline').read_bytes().replace(b'\0', b' ').decode(errors='replace')
    except OSError:
        return ''


def stat_fields(pid: int) -> list[str] | None:
    """Return the fields of /proc/PID/stat from the state on, or None if the process does not exist."""
    try:
        return Path(f'/proc/{pid}/stat').read_text(errors='replace').rpartition(') ')[2].split() or None
    except OSError:
        return None


def process_table() -> dict[int, tuple[int, str]]:
    """Return the parent and the state of every process."""
    pids = (int(name) for name in os.listdir('/proc') if name.isdigit())
    return {pid: (int(fields[1]), fields[0]) for pid in pids if (fields := stat_fields(pid))}


def descendants(pid: int) -> list[int]:
    """Return the processes below `pid`, parents first."""
    table, found = process_table(), [pid]
    for ancestor in found:
        found.extend(child for child, (parent, _) in table.items() if parent == ancestor)
    return found[1:]


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of all threads of a process, including those that have exited."""
    return time.clock_gettime((~pid << 3) | 2)


def send_signal(pid: int | None, number: int) -> None:
    """Signal a process if it exists."""
    if pid:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)
