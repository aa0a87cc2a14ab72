"""Every member must apply the configuration, or report that it needs a restart."""

import json
from typing import NamedTuple

from lab.wait import poll

from ..node import Node
from ..system import System
from .base import Checker, Period


class Running(NamedTuple):
    work_mem: int
    max_connections: int
    temp_buffers: int
    processes: tuple[object, ...]


def running(node: Node) -> Running | None:
    rows = node.query(
        "SELECT setting FROM pg_settings WHERE name IN ('work_mem', 'max_connections', 'temp_buffers') ORDER BY name"
    )
    if not rows:
        return None
    return Running(int(rows[2][0]), int(rows[0][0]), int(rows[1][0]), (node.agent, *node.postmasters()))


class Configuration(Checker):
    def __init__(self, system: System) -> None:
        super().__init__(system)
        self._previous = {node: running(node) for node in self.cluster.nodes}
        self._reported: set[tuple[str, str]] = set()

    def check(self, period: Period) -> None:
        if not period.primary:
            return
        poll(lambda: not self._problems(period), 2 * self.setup.ttl, 1)
        for (kind, name), detail in self._problems(period).items():
            self._reported.add((kind, name))
            self.system.report(kind, f'{name} {detail}', self.cluster.node(name))
        self._previous = {node: running(node) for node in self.cluster.nodes}

    def _problems(self, period: Period) -> dict[tuple[str, str], str]:
        """Return the problems that have not been reported before, by kind and member."""
        desired = (self.cluster.read_key('config') or {}).get('postgresql', {}).get('parameters')
        problems = {}
        for node in self.cluster.nodes if desired else []:
            if not (now := running(node)):
                continue
            before, local = self._previous.get(node), node.configuration['postgresql']['parameters']['temp_buffers']
            if now.work_mem != int(desired['work_mem']):
                problems['stale-parameter', node.name] = f'has work_mem {now.work_mem} instead of {desired["work_mem"]}'
            elif node.name in self.system.reloaded and now.temp_buffers != local:
                problems['stale-parameter', node.name] = (
                    f'accepted a reload, but has temp_buffers {now.temp_buffers} instead of {local}'
                )
            elif (
                before
                and before.work_mem != now.work_mem
                and before.processes == now.processes
                and not self.history.has_event(node.name, 'on_reload', period.start)
            ):
                problems['missing-callback', node.name] = 'applied a new work_mem without running on_reload'
            if now.max_connections != int(desired['max_connections']):
                status, body = node.request('patroni')
                if status and not json.loads(body).get('pending_restart'):
                    problems['hidden-restart', node.name] = (
                        f'has max_connections {now.max_connections} instead of {desired["max_connections"]}, '
                        'but no pending restart'
                    )
        return {key: detail for key, detail in problems.items() if key not in self._reported}
