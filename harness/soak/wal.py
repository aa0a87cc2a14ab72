"""Whether a member has diverged, according to PostgreSQL's own programs and files."""

import re
import subprocess
from itertools import groupby
from pathlib import Path
from typing import NamedTuple


class LocalWAL(NamedTuple):
    """`last_records` has the start of the last complete record on each timeline, from that of the last checkpoint on."""

    is_crashed_primary: bool
    last_records: dict[int, int]

    def has_diverged(self, timeline: int, history: str) -> bool:
        """Whether a record is not part of `timeline`, whose history file has the text `history`."""
        forks = {int(parent): _lsn(fork) for parent, fork in re.findall(r'^(\d+)\t(\S+)', history, re.MULTILINE)}
        return any(own != timeline and record >= forks.get(own, 0) for own, record in self.last_records.items())


def _lsn(text: str) -> int:
    high, low = text.split('/')
    return int(high, 16) << 32 | int(low, 16)


def _output(*command: str | Path) -> str:
    """pg_waldump fails at the end of the WAL, so the exit status is ignored."""
    return subprocess.run(command, env={'LC_ALL': 'C'}, capture_output=True, text=True, errors='replace', check=False).stdout


def read_wal(bin_dir: Path, data: Path) -> LocalWAL:
    """A data directory that is missing or unreadable has no records."""
    control = _output(bin_dir / 'pg_controldata', data)
    if not (checkpoint := re.search(r"checkpoint's TimeLineID: +(\d+)", control)):
        return LocalWAL(False, {})
    last_records = {}
    segments = sorted((path.name for path in data.glob('pg_wal/' + '[0-9A-F]' * 24)), reverse=True)
    for timeline, group in groupby(segments, lambda name: int(name[:8], 16)):
        names = list(group) if timeline >= int(checkpoint[1]) else []
        # The newest files can be recycled or preallocated segments, which have no valid records.
        for name in names:
            dump = _output(bin_dir / 'pg_waldump', '--path', data / 'pg_wal', name, names[0])
            if records := re.findall(r'^rmgr: .*? lsn: (\w+/\w+),', dump, re.MULTILINE):
                last_records[timeline] = _lsn(records[-1])
                break
    return LocalWAL(bool(re.search(r'cluster state: +(in production|in crash recovery|shutting down)', control)), last_records)
