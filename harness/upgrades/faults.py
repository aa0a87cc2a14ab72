"""Observes the progress of an upgrade, and causes the faults of a scenario at their steps."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from lab import Failed
from lab.wait import poll, wait_until

from .cluster import Cluster, Node, wrap_program
from .scenario import PLAN_STEPS, Crash, Lag, Scenario
from .workload import WITNESS, Workload

TIMEOUT = 300


class Plan(threading.Thread):
    """Follows the DCS key `upgrade`. After the commit point, `leader` remains the member that ran pg_upgrade."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        self._cluster, self.leader, self.step = cluster, cluster.nodes[0], ''
        self._reached = -1
        # The monotonic time at which each step first began.
        self.times: dict[str, float] = {}

    def run(self) -> None:
        for plan in self._cluster.watch_key('upgrade'):
            if not self.has_reached('open'):
                self.leader = next((node for node in self._cluster.nodes if node.name == plan.get('leader')), self.leader)
            self.step = plan.get('step', '')
            self.times.setdefault(self.step, time.monotonic())
            if self.step in PLAN_STEPS:
                self._reached = max(self._reached, PLAN_STEPS.index(self.step))
            self._cluster.note(f'plan: { {key: value for key, value in plan.items() if key not in ("advice", "bin_dir")} }')

    def has_reached(self, step: str) -> bool:
        return self._reached >= PLAN_STEPS.index(step)

    @property
    def replicas(self) -> list[Node]:
        return [node for node in self._cluster.nodes if node is not self.leader]


class Stages:
    """Derives a member's part of the upgrade from its files."""

    def __init__(self, node: Node, scenario: Scenario) -> None:
        self._node, self._new, self._table = node, scenario.new, node.table_file(WITNESS)
        self.old_data = node.volume / f'data-old-{scenario.old}'

    def _is_stopping(self) -> bool:
        try:
            return 'stopping' in (self._node.data / 'postmaster.pid').read_text()
        except FileNotFoundError:
            return True

    def has_reached(self, stage: str) -> bool:
        """A stage that was too short to be observed, or that a base backup lacks, counts as reached at the swap."""
        data, volume = self._node.data, self._node.volume
        is_new = self._node.data_version == self._new
        if stage == 'start':
            return is_new and (data / 'postmaster.pid').exists()
        conditions: dict[str, Callable[[], bool]] = {
            'stop': self._is_stopping,
            'fetch': (volume / 'data.upgrade').exists,
            'unpack': (volume / 'data.upgrade-data').exists,
            'link': lambda: self._table.stat().st_nlink > 1,
            'disable': lambda: (data / 'PG_VERSION').exists() and not (data / 'global/pg_control').exists(),
            'swap': lambda: False,
        }
        with contextlib.suppress(OSError):
            return is_new or self.old_data.exists() or conditions[stage]()
        return False


class Faults:
    """`binaries` has the new version, with a pg_resetwal that extends the step `prepare` until the replica is lagging."""

    def __init__(self, cluster: Cluster, scenario: Scenario, plan: Plan, workload: Workload, binaries: Path) -> None:
        self._cluster, self._scenario, self._plan, self._workload = cluster, scenario, plan, workload
        self.stages = {node: Stages(node, scenario) for node in cluster.nodes}
        self.binaries, self._hold = binaries, cluster.dir / 'hold'
        # The number of commits that were acknowledged while the lagging replica could not receive or replay them.
        self.missed_commits = 0
        if scenario.lag:
            self._hold.touch()
            script = f'case "$*" in */data.upgrade-data) while [ -e {self._hold} ]; do sleep 0.05; done; esac\nexec "$real" "$@"'
            self.binaries = wrap_program(binaries, cluster.dir / 'new-bin', 'pg_resetwal', script)

    def _wait_for(self, step: str) -> None:
        wait_until(f'the plan reaches "{step}"', lambda: self._plan.has_reached(step), TIMEOUT, 0.005)

    def lag(self, lag: Lag) -> None:
        node = self._cluster.nodes[lag.member]
        self._wait_for('prepare')
        # The replica's control file then has the leader's last checkpoint before the shutdown.
        self._plan.leader.query('CHECKPOINT')
        if lag.kind == 'cut-at-stop':
            self._hold.unlink()
            self._wait_for('stop')
        with self._lagging(node, lag.kind):
            self._cluster.note(f'fault: {node.name} is {lag.kind}')
            if lag.kind != 'cut-at-stop':
                # One transaction can be in progress. Commits block if this is the only possible synchronous standby.
                before = self._workload.acknowledged + 1
                poll(lambda: self._workload.acknowledged >= before + 30, 15 if self._scenario.size > 2 else 4)
                self.missed_commits = max(0, self._workload.acknowledged - before)
                self._hold.unlink()
            # The upgrade is allowed to wait for this replica.
            if not poll(lambda: self._plan.has_reached('convert'), 60, 0.02):
                self._cluster.note('the plan has not reached "convert" within 60 s')
                self.missed_commits = 0
            poll(lambda: self._plan.has_reached(lag.until), 15, 0.02)
            time.sleep(lag.delay)
        self._cluster.note(f'{node.name} is no longer {lag.kind}, and has missed at least {self.missed_commits} commits')

    @contextlib.contextmanager
    def _lagging(self, node: Node, kind: str) -> Iterator[None]:
        others = [other for other in self._cluster.nodes if other is not node]
        if kind == 'stopped':
            with node.kept_down:
                node.stop()
                yield
        elif kind == 'paused':
            node.query('SELECT pg_wal_replay_pause()')
            yield
            node.query('SELECT pg_wal_replay_resume()')
        elif kind == 'frozen':
            with node.freezing(lambda: node.processes('^postgres: .*startup')) as frozen:
                poll(lambda: frozen, 2, 0.02)
                yield
        else:
            with node.isolated([other.address for other in others]):
                # Otherwise the sender delays the primary's shutdown until wal_sender_timeout.
                sql = f"SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = '{node.name}'"
                for other in others if kind == 'disconnected' else []:
                    other.query(sql)
                yield

    def _is_due(self, crash: Crash) -> bool:
        role, _, stage = crash.point.partition('-')
        if not stage:
            return self._plan.has_reached(crash.point)
        if role == 'leader':
            return self._plan.has_reached('convert') and self.stages[self._plan.leader].has_reached(stage)
        watched = self._victims(crash) if crash.victim == 'replica' else self._plan.replicas
        return self._plan.has_reached('open') and any(self.stages[node].has_reached(stage) for node in watched)

    def _victims(self, crash: Crash) -> list[Node]:
        replicas = self._plan.replicas
        choices = {'leader': [self._plan.leader], 'replica': [replicas[crash.replica % len(replicas)]]}
        return choices.get(crash.victim, self._cluster.nodes)

    def crash(self, crash: Crash) -> None:
        self._wait_for('prepare')
        if not poll(lambda: self._is_due(crash), TIMEOUT, 0.002):
            raise Failed(f'the upgrade did not reach "{crash.point}" within {TIMEOUT} s')
        time.sleep(crash.delay)
        victims, step = self._victims(crash), self._plan.step
        with contextlib.ExitStack() as stack:
            for node in victims:
                stack.enter_context(node.kept_down)
            for node in victims:
                if crash.is_power_loss:
                    node.lose_power(crash.commits_journal)
                else:
                    node.kill_agent()
                files = ' '.join(sorted(path.name for path in node.volume.glob('data*')))
                self._cluster.note(f'fault: {crash}: in "{step}", {node.name} has version {node.data_version} and {files}')
            time.sleep(crash.downtime)
        self._cluster.note(f'restarting {", ".join(node.name for node in victims)}')


def falsify_control_data(cluster: Cluster, lag: Lag, binaries: Path) -> dict[Node, Path]:
    """Return directories of old binaries, in which the lagging replica's pg_controldata prints the stopped leader's values."""
    leader, replica, saved = cluster.nodes[0], cluster.nodes[lag.member], cluster.dir / 'leader-control-data'
    scripts = {
        leader: f'''case "$*" in *{leader.data})
    [ -e {saved} ] || ! "$real" "$@" | grep -q 'state: *shut down$' || "$real" "$@" > {saved}
esac''',
        replica: f'''if [ -e {saved} ] && "$real" "$@" | grep -q 'shut down in recovery$'; then
    exec sed 's/shut down$/shut down in recovery/' {saved}
fi''',
    }
    return {
        node: wrap_program(binaries, node.dir / 'old-bin', 'pg_controldata', f'{script}\nexec "$real" "$@"')
        for node, script in scripts.items()
    }
