"""Checks that a change to a release costs its clients no more than its switchovers."""

import contextlib
import itertools
import json
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime

from lab import Failed

from .release import LOOP_WAIT, NAME, TTL, Release

# The number of consecutive samples for which a Service can lag behind the members' roles. Samples are at least a second apart.
TOLERATED_SAMPLES = 3
IS_STREAMING = "DO $$ BEGIN ASSERT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'); END $$"
IS_PRIMARY = 'DO $$ BEGIN ASSERT NOT pg_is_in_recovery(); END $$'


@dataclass
class Sample:
    """The addresses of the members by their role in PostgreSQL, and the addresses in the two Services."""

    primaries: set[str]
    streaming: set[str]
    read_write: set[str]
    read_only: set[str]
    start: float
    end: float = field(default_factory=time.monotonic)


class Observer(threading.Thread):
    def __init__(self, release: Release) -> None:
        super().__init__(daemon=True)
        self._release, self._stopping = release, threading.Event()
        self._samples: list[Sample] = []
        self._errors: list[Exception] = []
        self.start()

    def run(self) -> None:
        try:
            while not self._stopping.wait(1):
                self._samples.append(self._sample())
        except Exception as error:
            self._errors.append(error)
            raise

    def _sample(self) -> Sample:
        start, items = time.monotonic(), self._release.space.get('pods,endpointslices')['items']

        def routed(service: str) -> set[str]:
            return {endpoint['addresses'][0] for item in items
                    if item['metadata'].get('labels', {}).get('kubernetes.io/service-name') == service
                    for endpoint in item['endpoints'] or [] if endpoint['conditions']['ready']}

        members = {item['status']['podIP'] for item in items if item['kind'] == 'Pod' and 'podIP' in item['status']
                   and 'statefulset.kubernetes.io/pod-name' in item['metadata']['labels']}
        primaries = {address for address in members if self._release.succeeds(IS_PRIMARY, address)}
        streaming = {address for address in members - primaries if self._release.succeeds(IS_STREAMING, address)}
        return Sample(primaries, streaming, routed(NAME), routed(f'{NAME}-repl'), start)

    def stop(self) -> None:
        self._stopping.set()
        self.join()

    def excuse_empty_service(self, begin: float, end: float) -> None:
        """Discard the samples from that period in which the read-write Service is empty."""
        self._samples = [sample for sample in self._samples if sample.read_write or sample.end < begin or sample.start > end]

    def violations(self) -> Iterator[str]:
        yield from (f'could not observe the cluster: {error}' for error in self._errors)
        yield from self._persistent(TOLERATED_SAMPLES, lambda sample: (
            f'the primary is {sorted(sample.primaries)}, but the read-write Service has {sorted(sample.read_write)}'
            if sample.primaries and sample.read_write != sample.primaries else None))
        yield from self._persistent(TOLERATED_SAMPLES, lambda sample: (
            'the read-only Service has the primary' if sample.read_only & sample.primaries else None))
        # After a switchover, a replica might need an HA loop cycle to reconnect, and another to become ready.
        yield from self._persistent(TOLERATED_SAMPLES + 2 * LOOP_WAIT, lambda sample: (
            None if sample.read_only & sample.streaming else 'the read-only Service has no streaming replica'))

    def _persistent(self, limit: int, problem: Callable[[Sample], str | None]) -> Iterator[str]:
        for text, samples in itertools.groupby(self._samples, problem):
            if text and (count := len(list(samples))) > limit:
                yield f'{text} in {count} consecutive samples'


def promotions(release: Release) -> list[float]:
    """Return the `time.monotonic` of each promotion in the cluster's history, once the history includes the latest one."""
    def complete_history() -> list[list[float]] | None:
        timeline = int(release.sql('SELECT pg_walfile_name(pg_current_wal_lsn())')[0][:8], 16)
        history = json.loads(release.annotations('config').get('history', '[]'))
        if (history[-1][0] if history else 0) != timeline - 1:
            return None
        offset = time.monotonic() - time.time()
        # The outer list makes an empty history a true result.
        return [[datetime.fromisoformat(entry[3]).timestamp() + offset for entry in history if len(entry) > 3]]

    return list(release.space.wait('the history includes the last promotion', complete_history)[0])


@dataclass
class Cost:
    """The promotions and the write interruptions during a change, as times of `time.monotonic`."""

    what: str
    observer: Observer
    start: float = field(default_factory=time.monotonic)
    switchovers: list[float] = field(default_factory=list)
    interruptions: list[tuple[float, float]] = field(default_factory=list)

    def switchovers_during(self, begin: float, end: float) -> int:
        return sum(begin <= moment <= end for moment in self.switchovers)

    def require_only_switchovers(self, at_most: int) -> None:
        problems = list(self.observer.violations())
        if len(self.switchovers) > at_most:
            problems.append(f'the change cost {len(self.switchovers)} switchovers, but the limit is {at_most}')
        for begin, end in self.interruptions:
            interruption = f'{begin - self.start:.0f} s after the start, writes were interrupted for {end - begin:.1f} s'
            if not (count := self.switchovers_during(begin, end)):
                problems.append(f'{interruption} without a change of the leader')
            elif end - begin >= count * (TTL - LOOP_WAIT):
                problems.append(f'{interruption}, which is as long as a failover after the leader lock has expired')
        if problems:
            raise Failed('\n      '.join([f'{self.what}:', *problems]))


@contextlib.contextmanager
def observing(release: Release, what: str) -> Iterator[Cost]:
    """Run the block, wait until the cluster is healthy, and then complete the yielded cost."""
    cost = Cost(what, Observer(release))
    try:
        yield cost
        release.wait_until_healthy()
    except Failed as error:
        raise Failed('\n      '.join([f'{what}:', *cost.observer.violations(), str(error)])) from error
    finally:
        cost.observer.stop()
    cost.interruptions = release.connecting.interruptions(cost.start)
    cost.switchovers = [moment for moment in promotions(release) if moment > cost.start]
    downtimes = ', '.join(f'{end - begin:.1f} s' for begin, end in cost.interruptions) or 'none'
    print(f'      {what}: switchovers: {len(cost.switchovers)}, write interruptions: {downtimes}', flush=True)


@contextlib.contextmanager
def costing_only_switchovers(release: Release, what: str, at_most: int) -> Iterator[None]:
    """Run the block and wait until the cluster is healthy. Raise `Failed` if clients noticed anything but the switchovers."""
    with observing(release, what) as cost:
        yield
    cost.require_only_switchovers(at_most)


@contextlib.contextmanager
def overwriting_selector(release: Release, what: str, at_most: int, seconds: float) -> Iterator[None]:
    """Check a rollback or an offline apply, which writes another role into the selector before any pod can have that label.

    The first interruption can last up to `seconds` without a change of the leader. It then counts as one of the `at_most`
    switchovers, and must not affect an open connection.
    """
    with observing(release, what) as cost:
        yield
    if cost.interruptions and not cost.switchovers_during(*cost.interruptions[0]):
        begin, end = cost.interruptions.pop(0)
        if end - begin > seconds:
            raise Failed(f'{what}: the new selector interrupted new connections for {end - begin:.1f} s, but the limit is {seconds} s')
        if not release.kept_connection(begin, end):
            raise Failed(f'{what}: the new selector interrupted an open connection')
        cost.observer.excuse_empty_service(begin, end)
        cost.switchovers.append(begin)
    cost.require_only_switchovers(at_most)
