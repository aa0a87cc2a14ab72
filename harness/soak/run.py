"""One cluster that goes through a schedule."""

from __future__ import annotations

import contextlib
import threading
import time
import traceback
from collections.abc import Collection, Iterator
from pathlib import Path

from lab import Failed
from lab.wait import poll, wait_until

from .actions import ACTIONS, FAULT, Context, Skipped, Targets
from .checkers import CHECKERS, Checker, Period
from .cluster import SCOPE, Cluster
from .cluster_setup import Setup
from .consumer import Consumer
from .deployment import Deployment
from .history import PROMOTION, Event, History, Span
from .housekeeping import clean_up
from .logs import LogFollower
from .node import Node
from .programs import Programs
from .recovery import Recovery
from .schedule import PRIMARY, TRIGGER, Episode, Step
from .system import System
from .workload import Workload

# An episode that takes longer has a step that cannot end.
EPISODE_TIMEOUT = 900
# A cluster looks healthy as soon as an overload ends, but an agent can still react to it for this many seconds.
REACTION_TIME = 5


class Run:
    """Findings are bugs in the product. Exceptions and the entries of `errors` are caused by the harness or the host."""

    def __init__(self, deployment: Deployment, history: History, interval: float, writers: int) -> None:
        self.nodes, self.history, self._clusters = deployment.nodes, history, deployment.clusters
        cluster, self._slow_down = deployment.clusters[0], deployment.slow_down
        workload = Workload(cluster.setup, self.nodes, history, interval, writers)
        self.system = System(cluster, history, workload, archive=deployment.archive)
        self.logs, self.recovery = LogFollower(self.nodes, history), Recovery(self.system)
        self.periods: list[Period] = []
        self.errors: list[str] = []
        self._checkers: list[Checker] = []
        self._classified = 0

    @property
    def cluster(self) -> Cluster:
        return self.system.cluster

    def start(self) -> bool:
        """Create the cluster and start the workload. Return whether the cluster has become healthy."""
        first = self.cluster.nodes[0]
        self.logs.start()
        first.start()
        poll(lambda: first.request('primary')[0] == 200 or not first.is_agent_running, 300, 0.5)
        if first.request('primary')[0] != 200:
            self.system.report('no-recovery', f'{first.name} has not bootstrapped the cluster', first)
            return False
        with (first.data / 'postgresql.base.conf').open('a') as file:
            file.write("include_if_exists '../../overrides.conf'\n")
        self.system.workload.create_schema(first)
        # Neither initdb nor the harness has synced its files.
        first.disk.sync()
        self.system.workload.start()
        self.system.standby = next(iter(self._clusters[1:]), None)
        if problem := self.recovery.wait(240):
            self.system.report('no-recovery', f'after the bootstrap, {problem.text}', problem.node or first)
            return False
        if self.cluster.setup.has_backups:
            self._set_up_backups()
        if self.cluster.setup.has_consumer:
            self._start_consumer()
        if self.cluster.etcd.hosts:
            wait_until('etcd has a backup', self.cluster.etcd.back_up, 120)
        self._checkers = [checker(self.system) for checker in CHECKERS]
        self._slow_down()
        return True

    def _set_up_backups(self) -> None:
        repository = self.cluster.dir / 'volatile/repository'
        repository.mkdir()
        repository.chmod(0o777)
        # The command is refused while a replica restarts to copy a logical slot.
        wait_until(
            'backups are set up',
            lambda: self.cluster.control(['backup', 'setup', SCOPE, '--repo', repository, '--force']).status == 0,
            240,
            5,
        )

    def _start_consumer(self) -> None:
        consumer = self.system.consumer = Consumer(self.cluster, self.history)
        consumer.start()
        if not consumer.wait_until_ready() or self.recovery.wait():
            self.system.report('consumer-stopped', 'after the bootstrap, a member has no usable slot', self.cluster.nodes[0])

    def play(self, episode: Episode, has_fixed_roles: bool = False) -> bool:
        """Run the steps, wait for the recovery and run the checkers. Return whether the run can continue."""
        number, start, threads = len(self.periods) + 1, self.history.now, list[threading.Thread]()
        deadline = start + EPISODE_TIMEOUT + len(episode) * self.cluster.setup.slowness.restart_time
        roles = self._roles(self.cluster.synchronous_standbys()) if has_fixed_roles else None
        for step in episode:
            if step.is_sequential:
                self._wait_for_steps(threads[-1:], deadline)
            event = self._wait_for_trigger(step)
            targets = self._select(step, event, roles or self._roles())
            threads.append(threading.Thread(target=self._perform, args=(step, episode, number, targets), daemon=True))
            threads[-1].start()
        self._wait_for_steps(threads, deadline)
        if self.cluster.setup.is_overloaded:
            time.sleep(REACTION_TIME)
        has_recovered = self.recovery.recover(number, self._spans(number))
        end, primary = self.history.now, self.cluster.primary if has_recovered else None
        period = Period(start, end, self._spans(number), primary, self.history.events_between(start, end, PROMOTION))
        self.periods.append(period)
        for checker in self._checkers:
            checker.check(period)
        if has_recovered:
            clean_up(self.cluster, period)
        self.classify_findings()
        return has_recovered

    def _wait_for_steps(self, threads: Collection[threading.Thread], deadline: float) -> None:
        # Like a service manager, the harness restarts an agent that has exited.
        while any(thread.is_alive() for thread in threads):
            if self.history.now > deadline:
                raise Failed(f'a step of episode {len(self.periods) + 1} did not end')
            for node in self.system.nodes:
                if not node.is_exit_expected:
                    node.start()
            time.sleep(0.5)

    def classify_findings(self) -> None:
        findings = self.history.findings[self._classified :]
        self._classified += len(findings)
        for finding in findings:
            finding.episode = len(self.periods)

    def _spans(self, episode: int) -> list[Span]:
        return [span for span in self.history.spans if span.episode == episode and span.has_run]

    def _wait_for_trigger(self, step: Step) -> Event | None:
        if not step.events:
            time.sleep(step.delay)
            return None
        index = len(self.history.events) + step.events - 1
        return poll(lambda: next(iter(self.history.events[index:]), None), step.delay, 0.02)

    def _roles(self, first: Collection[str] = ()) -> list[Node]:
        """Return the primary and then the replicas, beginning with `first`. Without a primary, the last one counts."""
        primary = self.cluster.primary or self.system.leader_at(self.history.now)
        return sorted(self.cluster.nodes, key=lambda node: (node is not primary, node.name not in first, bool(node.tags)))

    @staticmethod
    def _select(step: Step, event: Event | None, roles: list[Node]) -> Targets:
        primary, *replicas = roles
        replica = replicas[step.replica % len(replicas)] if replicas else None
        triggers = [node for node in roles if step.target == TRIGGER and event and event.member == node.name]
        return Targets(next(iter(triggers), primary if step.target == PRIMARY else replica or primary), replica, roles)

    def _perform(self, step: Step, episode: Episode, number: int, targets: Targets) -> None:
        action, planned = ACTIONS[step.action], [other.action for other in episode]
        span = Span(action.name, action.category, number, self.history.now, is_disruptive=action.category == FAULT)
        self.history.spans.append(span)
        try:
            if self.cluster.is_python and not action.is_portable:
                raise Skipped('Patroni lacks this command')
            action.run(Context(self.system, span, targets, step.seconds, step.seed, planned))
        except Skipped as reason:
            span.has_run, span.is_disruptive, span.outcome = False, False, f'skipped: {reason}'
        except Exception:  # noqa: BLE001
            self.errors.append(f'{step}: {traceback.format_exc()}')
        finally:
            span.end = self.history.now

    def stop(self) -> None:
        self.system.workload.stop()
        self.logs.stop()
        if self.system.consumer:
            self.system.consumer.stop()


@contextlib.contextmanager
def running(
    setup: Setup, programs: Programs, seed: int, directory: Path, interval: float = 0.15, writers: int = 2
) -> Iterator[Run]:
    """Provide a run, and save its logs to `directory` at the end. A process can do this only once."""
    with contextlib.ExitStack() as cleanup:
        deployment = Deployment(setup, programs, seed, cleanup)
        run = Run(deployment, History(), interval, writers)
        cleanup.callback(deployment.save_logs, directory)
        cleanup.callback(run.stop)
        yield run
