"""Agents must not crash, hang or leak resources."""

from pathlib import Path

from lab.processes import command_line, stat_fields
from lab.wait import poll

from ..node import Node
from ..safeguards import FENCER
from ..tolerance import DCS_FAULTS, NODE_FAILURES
from .base import Checker, Period

MAXIMUM_CONNECTIONS, MAXIMUM_RSS_MEGABYTES = 6, 250
# Only these actions can keep an agent from renewing the leader lock, or from stopping its primary in time.
LEASE_FAULTS = DCS_FAULTS | NODE_FAILURES | {
    'kill-agent', 'kill-copy', 'stop-agent', 'freeze-agent', 'unfence', 'drill', 'slow-link', 'limit-memory', 'limit-cpu',
    'partition', 'partition-from-dcs', 'partition-from-members',
}  # fmt: skip


class Processes(Checker):
    def check(self, period: Period) -> None:
        for kill in self.history.events_between(period.start, period.end, FENCER):
            if not any(span.action in LEASE_FAULTS and span.start < kill.time for span in period.spans):
                detail = f'the fencer killed PostgreSQL on {kill.member}, although the agent and the DCS were available'
                self.system.report('needless-fencing', detail, self.system.node(kill.member), time=kill.time)
        for node in self.system.nodes:
            while node.crashes:
                self.system.report('agent-exit', f'the agent of {node.name} exited with status {node.crashes.pop()}', node)
            if period.primary and not poll(lambda node=node: not self._leak(node), 20, 1):  # type: ignore[misc]
                self.system.report('leak', f'{node.name} has {self._leak(node)}', node)

    @staticmethod
    def _leak(node: Node) -> str:
        if len(postmasters := node.postmasters()) > 1:
            return f'the postmasters {postmasters}'
        if utilities := node.processes(r'^\S*(pg_basebackup|pg_rewind|pg_ctl|initdb)\b'):
            return f'a leftover process: {command_line(utilities[0])}'
        rows = node.query("SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'Patroni%'")
        if rows and int(rows[0][0]) > MAXIMUM_CONNECTIONS:
            return f'{rows[0][0]} connections of its agent'
        if not node.agent or not (fields := stat_fields(node.agent.pid)):
            return ''
        if (megabytes := int(fields[21]) // 256) > MAXIMUM_RSS_MEGABYTES:
            return f'an agent with an RSS of {megabytes} MB'
        tasks = Path(f'/proc/{node.agent.pid}/task')
        children = [int(pid) for file in tasks.glob('*/children') if file.exists() for pid in file.read_text().split()]
        return next((f'the zombie {pid}' for pid in children if (stat_fields(pid) or 'X')[0] == 'Z'), '')
