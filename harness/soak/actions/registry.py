"""The list of actions, and the context in which one runs."""

from __future__ import annotations

import contextlib
import random
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from lab.wait import poll

from ..cluster import Result
from ..cluster_setup import ARCHIVE_CALLS, Setup
from ..history import OVERLOAD, Span
from ..node import Node
from ..system import System
from ..tolerance import is_harmless

OPERATOR, FAULT, SLOWNESS, LOAD = 'operator', 'fault', 'slowness', 'load'


class Skipped(Exception):
    """The action is not possible in the cluster's current state."""


class Targets(NamedTuple):
    """`node` is the member that the schedule has selected, and `replica` is the selected replica in any case.

    `roles` has all members, beginning with the primary.
    """

    node: Node
    replica: Node | None
    roles: list[Node]


class Context:
    """`planned` has the actions of all steps of the episode, including those that have not started."""

    def __init__(self, system: System, span: Span, targets: Targets, seconds: float, seed: int, planned: Sequence[str]) -> None:
        self.system, self.cluster, self.history, self.span = system, system.cluster, system.history, span
        self.node, self._replica, self.roles = targets
        self.seconds, self.random, self.planned = seconds, random.Random(seed), planned

    @property
    def replica(self) -> Node:
        if not self._replica:
            raise Skipped('the cluster has a single member')
        return self._replica

    def affect(self, node: Node) -> Node:
        """Record the action's target. Slowness on the primary is allowed to cause a failover."""
        self.span.target = node.name
        self.span.is_disruptive |= self.span.category in (SLOWNESS, OVERLOAD) and not node.is_streaming
        return node

    @contextlib.contextmanager
    def part(self, action: str, node: Node | None = None) -> Iterator[Context]:
        """Record one part of a compound action as a step of its own, so that the checkers have its member and its interval."""
        category = ACTIONS[action].category
        span = Span(action, category, self.span.episode, self.history.now, is_disruptive=category == FAULT)
        self.history.spans.append(span)
        targets = Targets(node or self.node, self._replica, self.roles)
        try:
            yield Context(self.system, span, targets, self.seconds, self.random.randrange(1 << 30), self.planned)
        finally:
            span.end = self.history.now

    def wait(self) -> None:
        """Let the fault last for the scheduled time."""
        time.sleep(self.seconds)

    def control(self, *arguments: object, answer: str = '') -> Result:
        """Run patronictl, and record its last line as the outcome."""
        result = self.cluster.control(arguments, answer)
        lines = [
            line
            for line in result.output.splitlines()
            if line.strip() and not line.startswith(('+', '|', ' ', 'Current cluster'))
        ]
        self.span.outcome = f'{self.span.outcome} {" / ".join(lines[-2:])[:240]}'.strip()
        if result.status is None:
            self.system.report('command-hangs', f'"patronictl {arguments[0]}" did not exit')
        return result

    def expect_success(self, has_succeeded: object, *nodes: Node) -> bool:
        """Return whether a valid command has succeeded. If it has failed on a healthy cluster, report a finding."""
        if not has_succeeded and self.is_undisturbed:
            self.system.report('refused-command', f'{self.span.action} failed on a healthy cluster: {self.span.outcome}', *nodes)
        return bool(has_succeeded)

    @property
    def is_undisturbed(self) -> bool:
        """Whether the cluster is as healthy as before the episode. Two commands of one kind can exclude each other."""
        return all(is_harmless(span) and span.action != self.span.action for span in self.other_spans if span.has_run)

    def require_effect(self, effect: str, is_present: Callable[[], object], *nodes: Node) -> None:
        """Report a finding unless the effect of a successful command is present. The observation can lag by a few seconds."""
        if not poll(is_present, 15 + ARCHIVE_CALLS * self.cluster.setup.slowness.archive_call, 0.3):
            self.system.report('no-effect', f'{self.span.action} reported success, but {effect}', *nodes)

    def require_event(self, node: Node, event: str) -> None:
        self.require_effect(
            f'{node.name} logged no {event}', lambda: self.history.has_event(node.name, event, self.span.start), node
        )

    @property
    def other_spans(self) -> list[Span]:
        """The other steps of this episode that have started."""
        return [span for span in self.history.spans if span is not self.span and span.episode == self.span.episode]

    @property
    def is_last_step(self) -> bool:
        """Whether all other steps have ended, except for those of the same action."""
        return all(span.end or span.action == self.span.action for span in self.other_spans)

    def episode_includes(self, *actions: str) -> bool:
        return any(span.action in actions for span in self.other_spans)


Function = Callable[[Context], None]


@dataclass(frozen=True)
class Action:
    """An action with weight 0 runs only on request. `is_portable` is false if Patroni lacks the command."""

    name: str
    category: str
    run: Function
    weight: float
    requires: Callable[[Setup], bool]
    is_portable: bool
    runs_alone: bool


ACTIONS: dict[str, Action] = {}


def action(
    category: str,
    weight: float = 1,
    requires: Callable[[Setup], bool] = lambda _: True,
    is_portable: bool = True,
    runs_alone: bool = False,
) -> Callable[[Function], Function]:
    """Register a function as an action. The function returns when it has ended its fault or its command has exited."""

    def register(function: Function) -> Function:
        name = function.__name__.replace('_', '-')
        ACTIONS[name] = Action(name, category, function, weight, requires, is_portable, runs_alone)
        return function

    return register
