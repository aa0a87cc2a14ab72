"""The interface of a checker."""

from __future__ import annotations

from dataclasses import dataclass

from ..history import Span
from ..node import Node
from ..system import System


@dataclass(frozen=True)
class Period:
    """An episode, from its first step until the cluster has recovered. `primary` is None if the cluster has not recovered."""

    start: float
    end: float
    spans: list[Span]
    primary: Node | None

    def includes(self, *actions: str) -> bool:
        return any(span.action in actions for span in self.spans)

    @property
    def has_forced_failover(self) -> bool:
        return any(span.action == 'failover' and span.is_disruptive for span in self.spans)


class Checker:
    """One instance checks all episodes of a run, and is created when the cluster is first healthy."""

    def __init__(self, system: System) -> None:
        self.system, self.cluster, self.history, self.setup = system, system.cluster, system.history, system.cluster.setup

    def check(self, period: Period) -> None:
        """Report findings through `self.system.report`."""
        raise NotImplementedError
