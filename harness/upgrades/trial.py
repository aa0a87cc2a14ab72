"""One upgrade of one cluster, with its checks."""

from __future__ import annotations

import contextlib
import subprocess
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from lab import Failed
from lab.wait import T, poll, wait_until

from .cluster import SCOPE, Cluster, Node, Settings, postgres_directory
from .comparison import WrongData, compare
from .faults import TIMEOUT, Faults, Plan, falsify_control_data
from .scenario import Scenario
from .workload import WITNESS, Workload, create_schema

MODES: dict[str, Settings] = {
    'async': {},
    'sync': {'synchronous_mode': True},
    'strict': {'synchronous_mode': True, 'synchronous_mode_strict': True},
    'quorum': {'synchronous_mode': 'quorum'},
}
PARAMETERS = {'shared_buffers': '16MB', 'max_connections': 30, 'min_wal_size': '32MB', 'wal_sender_timeout': '10s',
              'wal_receiver_timeout': '10s', 'wal_keep_size': '16MB'}


@dataclass
class Outcome:
    scenario: Scenario
    linked: list[str] = field(default_factory=list)
    copied: list[str] = field(default_factory=list)
    problem: str = ''
    has_wrong_data: bool = False
    directory: Path | None = None
    seconds: float = 0


class Trial:
    def __init__(self, cluster: Cluster, outcome: Outcome) -> None:
        self._cluster, self._outcome, self._scenario = cluster, outcome, outcome.scenario
        self._old, self._new = postgres_directory(self._scenario.old), postgres_directory(self._scenario.new)
        self._workload, self._plan = Workload(cluster, self._scenario), Plan(cluster)
        self._errors: list[Exception] = []

    def run(self) -> None:
        cluster, scenario = self._cluster, self._scenario
        digest = self._create_cluster()
        inodes = {node: node.inode(WITNESS) for node in cluster.nodes}
        faults = Faults(cluster, scenario, self._plan, self._workload, self._new)
        self._plan.start()
        self._workload.start()
        self._upgrade(faults)
        leader = self._wait_until_healthy(scenario.new)
        for node in self._plan.replicas:
            (self._outcome.linked if node.inode(WITNESS) == inodes[node] else self._outcome.copied).append(node.name)
        self._finish_writes(leader)
        self._until('the bundle and the work directories are removed', lambda: not self._leftovers(), 30)
        with ThreadPoolExecutor() as pool:
            list(pool.map(Node.stop, [node for node in cluster.nodes if node is not leader]))
            leader.stop()
            cluster.note('comparing the members')
            journals = list(pool.map(lambda node: compare(node, scenario, self._new, self._workload, digest), cluster.nodes))
        if any(journal != journals[0] for journal in journals):
            raise WrongData('the members differ in the transactions that were not acknowledged')
        self._check_linked(faults)

    def _until(self, what: str, condition: Callable[[], T | None], timeout: float = TIMEOUT) -> T:
        """Wait for a condition, but fail at once if an agent has exited or a thread has failed."""

        def check() -> T | None:
            for node in self._cluster.nodes:
                node.check_agent()
            if self._errors:
                raise self._errors[0]
            return condition()

        return wait_until(what, check, timeout)

    def _in_background(self, work: Callable[[], None]) -> threading.Thread:
        def run() -> None:
            try:
                work()
            except Exception as error:  # noqa: BLE001
                self._errors.append(error)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def _wait_until_healthy(self, version: int) -> Node:
        leader = self._cluster.wait_until_healthy(version, self._scenario.mode != 'async', 180)
        self._cluster.note(f'the cluster is healthy on version {version}, and {leader.name} is the leader')
        return leader

    def _configure(self) -> None:
        cluster, scenario = self._cluster, self._scenario
        wal = [{'waldir': f'{cluster.shared}/wal'}] if scenario.has_wal_directory else []
        dynamic = {'ttl': 20, 'loop_wait': 2, 'retry_timeout': 8, **MODES[scenario.mode],
                   'postgresql': {'use_pg_rewind': True, 'parameters': PARAMETERS}}
        initdb = [{'encoding': 'UTF8'}, {'locale': 'C.UTF-8'}, {'wal-segsize': str(scenario.segment_megabytes)}, 'no-sync', *wal,
                  *(['data-checksums'] if scenario.has_checksums else [])]
        falsified = falsify_control_data(cluster, scenario.lag, self._old) if scenario.is_control and scenario.lag else {}
        for number, node in enumerate(cluster.nodes):
            tags: Settings = {'replicatefrom': 'pg2'} if scenario.has_cascade and number == 2 else {}
            postgresql: Settings = {'basebackup': [{'checkpoint': 'fast'}, *wal]}
            if scenario.has_delayed_replica and number == 3:
                tags, postgresql['recovery_conf'] = {'nofailover': True, 'nosync': True}, {'recovery_min_apply_delay': '1s'}
            node.configure(falsified.get(node, self._old), {'dcs': dynamic, 'initdb': initdb}, tags, **postgresql)

    def _create_cluster(self) -> str:
        """Return the digest of the database "archive"."""
        self._configure()
        first, *others = self._cluster.nodes
        first.start()
        self._until('pg1 is the leader', lambda: first.responds('primary'), 120)
        digest = create_schema(first, self._scenario, self._old)
        for node in others:
            node.start()
        self._wait_until_healthy(self._scenario.old)
        # Neither initdb nor the harness has synced its files.
        for node in self._cluster.nodes:
            assert node.disk
            node.disk.sync()
        return digest

    def _upgrade(self, faults: Faults) -> None:
        """Only a crash is allowed to make the command fail. An operator then repeats it."""
        scenario, plan = self._scenario, self._plan
        threads = [self._in_background(partial(faults.crash, crash)) for crash in scenario.crashes]
        if scenario.lag:
            threads.append(self._in_background(partial(faults.lag, scenario.lag)))
        self._in_background(partial(self._watch_promises, faults))
        for _ in range(len(scenario.crashes) + 1):
            options = ['--bin-dir', str(faults.binaries), '--force', *filter(None, [scenario.option])]
            command = self._cluster.control('upgrade', scenario.new, SCOPE, *options)
            self._until('patronictl upgrade exits', partial(_has_exited, command))
            self._cluster.note(f'patronictl exited with status {command.returncode}')
            if command.returncode and not (scenario.crashes and plan.step):
                raise Failed(f'patronictl upgrade failed: {self._cluster.control_output()}')
            self._until('the plan has ended', lambda: plan.step in ('done', 'failed', 'cancelled'))
            if plan.step == 'done':
                self._until('the faults have ended', lambda: not any(thread.is_alive() for thread in threads))
                return
            if not command.returncode:
                raise Failed(f'patronictl upgrade succeeded, but the plan is "{plan.step}"')
            self._wait_until_healthy(scenario.old)
        raise Failed(f'the upgrade failed more often than a member crashed: {self._cluster.control_output()}')

    def _watch_promises(self, faults: Faults) -> None:
        """Check what must hold until the first replica streams from the new version."""
        scenario = self._scenario

        def has_old_cluster(node: Node) -> bool:
            # The files of a node without power cannot be inspected. The order of the tests allows for the rename.
            return (node.kept_down.is_active or (node.data_version == scenario.old and (node.data / 'global/pg_control').exists())
                    or (faults.stages[node].old_data / 'global/pg_control').exists() or node.kept_down.is_active)

        poll(lambda: self._plan.has_reached('open'), 3 * TIMEOUT)
        while True:
            has_way_back = scenario.links_last_replica or any(map(has_old_cluster, self._plan.replicas))
            has_commits = self._workload.acknowledged_by_new_version > 0
            if any(node.has_streamed(scenario.new) for node in self._plan.replicas):
                return
            if not has_way_back:
                raise Failed('no replica has an old cluster that can be started, although none has streamed from the new version')
            if has_commits and scenario.mode == 'strict':
                raise Failed('the new version has acknowledged a commit in strict mode before any replica was streaming')
            time.sleep(0.05)

    def _finish_writes(self, leader: Node) -> None:
        target = self._workload.acknowledged_by_new_version + 20
        self._until('the new version acknowledges commits', lambda: self._workload.acknowledged_by_new_version >= target, 60)
        self._workload.stop()
        end = self._until('the leader reports its LSN', lambda: leader.query('SELECT pg_current_wal_flush_lsn()'), 30)[0][0]
        for node in self._cluster.nodes:
            if node is not leader:
                has_replayed = partial(node.query, f"SELECT WHERE pg_last_wal_replay_lsn() >= '{end}'")
                self._until(f'{node.name} has replayed all WAL', has_replayed, 60)

    def _leftovers(self) -> list[Path]:
        names = ('data.upgrade', 'data.upgrade-data', 'data/pgsql_tmp.upgrade_bundle')
        return [node.volume / name for node in self._cluster.nodes for name in names if (node.volume / name).exists()]

    def _check_linked(self, faults: Faults) -> None:
        linked = set(self._outcome.linked)
        for node, stages in faults.stages.items():
            if node.name in linked and (stages.old_data / 'global/pg_control').exists():
                raise Failed(f'{node.name} has linked, but its old data directory can still be started')
        required, forbidden = expected_links(self._scenario, faults.missed_commits > 0)
        if wrong := sorted(linked & forbidden):
            raise Failed(f'{", ".join(wrong)} linked, but must take a base backup')
        if wrong := sorted(required - linked):
            raise Failed(f'{", ".join(wrong)} took a base backup, but must link')


def _has_exited(process: subprocess.Popen[bytes]) -> bool:
    return process.poll() is not None


def expected_links(scenario: Scenario, has_missed_commits: bool) -> tuple[set[str], set[str]]:
    """Return the replicas that must link, and those that must not. The others can do either."""
    replicas = {f'pg{number}' for number in range(2, scenario.size + 1)}
    delayed = {'pg4'} if scenario.has_delayed_replica else set()
    if scenario.option == '--copy-replicas':
        return set(), replicas
    # After a crash, the upgrade can begin again with a replica that has caught up.
    if scenario.crashes:
        return set(), delayed
    if not (lag := scenario.lag):
        return replicas - delayed, delayed
    lagging = {f'pg{lag.member + 1}'}
    is_in_cascade = scenario.has_cascade and lag.member in (1, 2)
    intact = replicas - delayed - lagging - ({'pg3'} if is_in_cascade else set())
    required = intact if scenario.links_last_replica or len(intact) > 1 else set()
    # A cascading replica can receive the missing WAL from its upstream after the primary has stopped.
    if lag.kind not in ('stopped', 'disconnected') or not has_missed_commits or (is_in_cascade and lag.member == 2):
        return required, delayed
    return required, delayed | lagging if scenario.links_last_replica or len(replicas - lagging) > 1 else replicas


def run_trial(scenario: Scenario, programs: Path, keeps_logs: bool) -> Outcome:
    """Run this in a process of its own."""
    outcome, began = Outcome(scenario), time.monotonic()
    with contextlib.ExitStack() as cleanup:
        cluster = Cluster(f'upgrade-{scenario.seed}', scenario.size, programs, cleanup, can_lose_power=True)
        cluster.note(repr(scenario))
        try:
            Trial(cluster, outcome).run()
        except Failed as problem:
            outcome.problem, outcome.has_wrong_data = str(problem), isinstance(problem, WrongData)
        except OSError:
            outcome.problem = traceback.format_exc()
        cluster.note(outcome.problem or 'passed')
        cluster.keeps_logs = keeps_logs or bool(outcome.problem)
        if cluster.keeps_logs:
            outcome.directory = cluster.dir
            for node in cluster.nodes:
                with (node.dir / 'files.txt').open('w') as listing:
                    subprocess.run(['find', node.volume, '-ls'], stdout=listing, stderr=listing, check=False)
    outcome.seconds = time.monotonic() - began
    return outcome
