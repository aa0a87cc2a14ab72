"""Checks that a change to a release costs its clients no more than its switchovers."""

import contextlib
import itertools
import json
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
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
        items = self._release.space.get('pods,endpointslices')['items']

        def routed(service: str) -> set[str]:
            return {endpoint['addresses'][0] for item in items
                    if item['metadata'].get('labels', {}).get('kubernetes.io/service-name') == service
                    for endpoint in item['endpoints'] or [] if endpoint['conditions']['ready']}

        members = {item['status']['podIP'] for item in items if item['kind'] == 'Pod' and 'podIP' in item['status']
                   and 'statefulset.kubernetes.io/pod-name' in item['metadata']['labels']}
        primaries = {address for address in members if self._release.succeeds(IS_PRIMARY, address)}
        streaming = {address for address in members - primaries if self._release.succeeds(IS_STREAMING, address)}
        return Sample(primaries, streaming, routed(NAME), routed(f'{NAME}-repl'))

    def stop(self) -> None:
        self._stopping.set()
        self.join()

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


@contextlib.contextmanager
def costing_only_switchovers(release: Release, what: str, at_most: int) -> Iterator[None]:
    """Run the block and wait until the cluster is healthy. Raise `Failed` if clients noticed anything but the switchovers."""
    start, observer = time.monotonic(), Observer(release)
    try:
        yield
        release.wait_until_healthy()
    except Failed as error:
        raise Failed('\n      '.join([f'{what}:', *observer.violations(), str(error)])) from error
    finally:
        observer.stop()
    interruptions = release.connecting.interruptions(start)
    switchovers = [moment for moment in promotions(release) if moment > start]
    downtimes = ', '.join(f'{end - begin:.1f} s' for begin, end in interruptions) or 'none'
    print(f'      {what}: switchovers: {len(switchovers)}, write interruptions: {downtimes}', flush=True)
    problems = list(observer.violations())
    if len(switchovers) > at_most:
        problems.append(f'the change cost {len(switchovers)} switchovers, but the limit is {at_most}')
    for begin, end in interruptions:
        interruption = f'{begin - start:.0f} s after the start, writes were interrupted for {end - begin:.1f} s'
        if not (count := sum(begin <= moment <= end for moment in switchovers)):
            problems.append(f'{interruption} without a change of the leader')
        elif end - begin >= count * (TTL - LOOP_WAIT):
            problems.append(f'{interruption}, which is as long as a failover after the leader lock has expired')
    if problems:
        raise Failed('\n      '.join([f'{what}:', *problems]))
