"""The resource limits of a host, which are those of a container."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

CONTROLLERS = ('memory', 'cpu', 'blkio')


class Limits:
    """`groups` has a cgroup for each cgroup v1 controller that the machine provides. The host removes them."""

    def __init__(self, name: str, is_used: bool) -> None:
        self.groups: dict[str, Path] = {}
        for _, path, kind, options, *_ in map(str.split, Path('/proc/mounts').read_text().splitlines() if is_used else []):
            for controller in CONTROLLERS:
                if kind == 'cgroup' and controller in options.split(',') and os.access(path, os.W_OK):
                    self.groups[controller] = Path(path, name)
                    self.groups[controller].mkdir(exist_ok=True)

    def file(self, name: str) -> Path:
        return self.groups[name.partition('.')[0]] / name

    def counter(self, name: str, key: str = '') -> int:
        """Return the number in a file, or the one that follows `key`."""
        words = self.file(name).read_text().split()
        return int(words[words.index(key) + 1 if key else 0])

    @contextlib.contextmanager
    def applied(self, name: str, value: object, default: object) -> Iterator[None]:
        self.file(name).write_text(str(value))
        try:
            yield
        finally:
            self.file(name).write_text(str(default))
