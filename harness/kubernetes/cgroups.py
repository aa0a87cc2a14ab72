"""The cgroups that become the root cgroups of a node, so that its kubelet does not manage those of this machine."""

import contextlib
from pathlib import Path

from lab.wait import wait_until

ROOT = Path('/sys/fs/cgroup')


def parents() -> list[Path]:
    """Return one directory per hierarchy, in which the nodes' cgroups can be created."""
    if (ROOT / 'cgroup.controllers').exists():
        # In cgroup v2, only the root can both contain processes and delegate controllers.
        return [ROOT]
    # In cgroup v1, the limits of the caller continue to apply.
    entries = (line.split(':', 2) for line in Path('/proc/self/cgroup').read_text().splitlines())
    return [ROOT / controllers.removeprefix('name=') / path.lstrip('/') for _, controllers, path in entries if controllers]


def join(group: Path, pid: int) -> None:
    group.mkdir(exist_ok=True)
    for name in ('cpuset.cpus', 'cpuset.mems'):
        # In cgroup v1, a new cpuset is empty, and accepts no process.
        if (group.parent / name).exists():
            (group / name).write_text((group.parent / name).read_text())
    (group / 'cgroup.procs').write_text(str(pid))


def remove(group: Path) -> None:
    def attempt() -> bool:
        with contextlib.suppress(OSError):
            for path in sorted(group.glob('**/'), reverse=True):
                path.rmdir()
        return not group.exists()

    wait_until(f'cgroup "{group}" can be removed', attempt, 60)
