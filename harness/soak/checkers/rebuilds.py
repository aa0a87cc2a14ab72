"""A replica is rebuilt only for a reason, by the intended method, and serves no old data afterwards."""

import threading
import time

from ..history import BASE_BACKUP, DELTA_RESTORE, LOCAL_ROWS, Event
from ..rebuild_causes import excuse_for_rebuild, was_interrupted
from ..system import System
from .base import Checker, Period


class Fallbacks(Checker):
    def check(self, period: Period) -> None:
        copies = self.history.events_between(period.start, period.end, BASE_BACKUP, DELTA_RESTORE)
        for member in sorted({copy.member for copy in copies}):
            first, *later = [copy for copy in copies if copy.member == member]
            requests = [span for span in period.steps('reinit', 'lose-disk', 'add-member') if span.target == member]
            replacements = [span for span in period.spans if span.has_replaced_data]
            if not any(span.start < first.time for span in requests + replacements):
                excuse = excuse_for_rebuild(member, first.time, self.history, period.spans)
                self._report(first, 'was rebuilt without a request', excuse)
            fallback = next((copy for copy in later if copy.name == BASE_BACKUP), None)
            if first.name == DELTA_RESTORE and fallback:
                # The new data of a restore or an upgrade is always copied with a base backup.
                if any(span.overlaps(first.time, fallback.time) for span in replacements):
                    continue
                others = [span for span in period.spans if span not in requests[:1]]
                excuse = 'its restore was interrupted' if was_interrupted(first, fallback.time, self.history, others) else ''
                self._report(fallback, 'took a base backup after a restore from the repository', excuse)

    def _report(self, copy: Event, detail: str, excuse: str) -> None:
        node = self.system.node(copy.member)
        self.system.report('unexpected-fallback', f'{node.name} {detail}', node, excuse=excuse, time=copy.time)


class RebuiltReplicas(Checker):
    """Reads each rebuilt replica as soon as it passes `/replica`, as a client behind a load balancer would."""

    def __init__(self, system: System) -> None:
        super().__init__(system)
        # The start of each rebuild, and the newest row that the replica had when it first passed the health check.
        self._readings: list[tuple[Event, int]] = []
        threading.Thread(target=self._watch, daemon=True).start()

    def _watch(self) -> None:
        position, rebuilds = len(self.history.events), dict[str, Event]()
        while True:
            events = self.history.events[position:]
            position += len(events)
            for event in events:
                if event.name in (BASE_BACKUP, DELTA_RESTORE):
                    rebuilds[event.member] = event
                elif event.name == 'server start' and event.member in rebuilds:
                    threading.Thread(target=self._read, args=[rebuilds.pop(event.member)], daemon=True).start()
            time.sleep(0.1)

    def _read(self, rebuild: Event) -> None:
        node, started = self.system.node(rebuild.member), self.history.now
        while node in self.cluster.nodes and 'noloadbalance' not in node.tags and not node.is_primary:
            if node.request('replica')[0] == 200 and (rows := node.query(f'SELECT coalesce(max(id), 0) FROM {LOCAL_ROWS}')):
                self._readings.append((rebuild, int(rows[0][0])))
                return
            # A server that has not opened after a few seconds is waiting for another step.
            time.sleep(0.1 if self.history.now < started + 5 else 1)

    def check(self, period: Period) -> None:
        while period.primary and self._readings:
            rebuild, newest = self._readings.pop()
            # The time of a log line is known only approximately.
            due = max((write.id for write in self.history.writes_between(0, rebuild.time - 2, LOCAL_ROWS)), default=0)
            # The undo of a restore brings back rows that did not exist during the rebuild.
            if any(span.start < rebuild.time < span.discards_until for span in period.steps('restore')):
                continue
            if missing := period.primary.query(f'SELECT FROM {LOCAL_ROWS} WHERE id > {newest} AND id <= {due}'):
                self.system.report(
                    'stale-replica',
                    f'{rebuild.member} passed /replica without {len(missing)} rows from before its {rebuild.name}',
                    self.system.node(rebuild.member),
                    time=rebuild.time,
                )
