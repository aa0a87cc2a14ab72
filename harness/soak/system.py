"""The state of a run that actions and checkers share."""

from __future__ import annotations

import threading
from dataclasses import dataclass, field

from .cluster import Cluster
from .consumer import Consumer
from .history import Finding, History
from .node import Node
from .workload import Workload


@dataclass
class System:
    cluster: Cluster
    history: History
    workload: Workload
    consumer: Consumer | None = None
    # Serializes configuration changes, so that the last one is known.
    configuration_lock: threading.Lock = field(default_factory=threading.Lock)
    # The members that have accepted a reload since their local configuration last changed.
    reloaded: set[str] = field(default_factory=set)

    def leaders(self, since: float) -> list[Node]:
        """The members that are responsible for a finding about the whole cluster."""
        return [self.cluster.node(name) for name in sorted(self.history.leaders(since))]

    def report(self, kind: str, detail: str, *nodes: Node, excuse: str = '', count: int = 1, time: float | None = None) -> None:
        """Record a finding. The build under test is not responsible for `nodes` that run another program."""
        foreign = next((f'{node.name} runs "{node.program}"' for node in nodes if not node.is_tested), '')
        self.history.findings.append(Finding(kind, self.history.now if time is None else time, detail, excuse or foreign, count))
