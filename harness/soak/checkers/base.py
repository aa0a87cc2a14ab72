"""The interface of a checker."""

from __future__ import annotations

from dataclasses import dataclass, field

from ..cluster import Cluster
from ..history import Event, Span
from ..node import Node
from ..system import System


@dataclass(frozen=True)
class Period:
    """An episode, from its first step until the cluster has recovered. `primary` is None if the cluster has not recovered."""

    start: float
    end: float
    spans: list[Span]
    primary: Node | None
    promotions: list[Event] = field(default_factory=list)

    def includes(self, *actions: str) -> bool:
        return bool(self.steps(*actions))

    def steps(self, *actions: str) -> list[Span]:
        return [span for span in self.spans if span.action in actions]


class Checker:
    """One instance checks all episodes of a run, and is created when the cluster is first healthy."""

    def __init__(self, system: System) -> None:
        self.system, self.history, self.setup = system, system.history, system.cluster.setup

    @property
    def cluster(self) -> Cluster:
        return self.system.cluster

    def check(self, period: Period) -> None:
        """Report findings through `self.system.report`."""
        raise NotImplementedError
