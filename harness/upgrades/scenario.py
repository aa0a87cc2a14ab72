"""The setup and the faults that a seed selects."""

from __future__ import annotations

import random
from dataclasses import dataclass

PLAN_STEPS = ('prepare', 'stop', 'convert', 'open', 'analyze', 'done')
# The files of a member show these stages. See `Stages` in faults.py.
LEADER_STAGES = ('leader-link', 'leader-swap', 'leader-start')
REPLICA_STAGES = tuple(f'replica-{name}' for name in ('stop', 'fetch', 'unpack', 'link', 'disable', 'swap', 'start'))
# The longest delay of a crash after the beginning of a step or stage, in seconds. Otherwise it is 0.
DELAYS = {'prepare': 1.5, 'stop': 0.1, 'convert': 4, 'open': 0.5, 'analyze': 1, 'replica-fetch': 0.2, 'replica-unpack': 0.3,
          'replica-swap': 0.03, 'replica-start': 1, 'leader-start': 0.5}
LAGS = ('stopped', 'disconnected', 'paused', 'frozen', 'cut-at-stop')
CRASH_POINTS = [
    *(('leader', point) for point in (*PLAN_STEPS[:-1], 'leader-link', 'leader-swap', 'replica-fetch')),
    *(('replica', point) for point in (*PLAN_STEPS[:-1], *REPLICA_STAGES)),
]


@dataclass(frozen=True)
class Lag:
    """The replica `member` falls behind before the stop. The cause ends `delay` seconds after the step `until` begins."""

    kind: str
    member: int
    until: str
    delay: float = 0


@dataclass(frozen=True)
class Crash:
    """`victim` is `leader`, `replica` or `all`. `replica` selects one of the members that are replicas at that time."""

    is_power_loss: bool
    victim: str
    point: str
    delay: float
    replica: int
    commits_journal: bool
    downtime: float

    def __str__(self) -> str:
        return f'{"power loss" if self.is_power_loss else "killed agent"} of {self.victim} at {self.point}'


@dataclass(frozen=True)
class Scenario:
    """Member 0 is the first leader. In a cascade, member 2 replicates from member 1. Only member 3 can be delayed."""

    seed: int
    size: int = 3
    mode: str = 'async'
    old: int = 15
    new: int = 17
    has_checksums: bool = True
    has_tablespace: bool = False
    has_wal_directory: bool = False
    has_unlogged_table: bool = False
    has_cascade: bool = False
    has_delayed_replica: bool = False
    segment_megabytes: int = 1
    option: str = ''
    lag: Lag | None = None
    crashes: tuple[Crash, ...] = ()
    # The lagging replica's pg_controldata prints the leader's values.
    is_control: bool = False

    @property
    def links_last_replica(self) -> bool:
        return self.option == '--link-last-replica'

    def __str__(self) -> str:
        features = [name[4:].replace('_', ' ') for name, value in vars(self).items() if name.startswith('has_') and value]
        setup = [f'{self.old} to {self.new}', f'{self.size} members', self.mode, *features, self.option]
        faults = [f'pg{self.lag.member + 1} {self.lag.kind} until {self.lag.until}'] if self.lag else []
        return f'{", ".join(filter(None, setup))}; {", ".join([*faults, *map(str, self.crashes)]) or "no fault"}'


def control_scenario(seed: int) -> Scenario:
    """The replica returns after the commit point and is not started again, so that only its control file decides."""
    return Scenario(seed, option='--link-last-replica', lag=Lag('stopped', 2, 'analyze'), is_control=True)


def random_scenario(seed: int) -> Scenario:
    """Any 50 consecutive seeds have both kinds of crash at each of `CRASH_POINTS`, each lag alone, and five without a fault."""
    choose = random.Random(seed)
    decade, digit = divmod(seed, 10)
    has_lag = digit == 0 or (digit > 1 and choose.random() < 0.35)
    size = choose.choices((2, 3, 4), (1, 5, 3 if has_lag else 1))[0]
    mode = choose.choice(('async', 'sync', 'strict', 'quorum'))
    old, new = choose.choices(((15, 17), (15, 18), (17, 18)), (4, 1, 1))[0]
    # Without the option, one lagging replica of two prevents all linking, and the other replica's decision is not tested.
    option = '--link-last-replica' if size == 2 or choose.random() < (0.6 if has_lag else 0.15) else ''
    if not option and digit > 1 and choose.random() < 0.05:
        option = '--copy-replicas'
    kind = LAGS[decade % len(LAGS)] if digit == 0 else choose.choice(LAGS)
    # A replica whose replay resumes before the commit point is no longer lagging when it decides.
    until = choose.choice(PLAN_STEPS[4:] if kind in ('paused', 'frozen') else PLAN_STEPS[2:])
    lag = Lag(kind, choose.randrange(1, size), until, choose.uniform(0, 3)) if has_lag else None

    def crash(is_power_loss: bool, victim: str, point: str) -> Crash:
        # A long downtime of the leader causes a failover, which is allowed to lose commits in asynchronous mode.
        is_long = (victim == 'replica' or mode != 'async') and choose.random() < 0.15
        return Crash(is_power_loss, victim, point, choose.uniform(0, DELAYS.get(point, 0)), choose.randrange(6),
                     choose.random() < 0.5, 25 if is_long else choose.uniform(0, 2))

    crashes = []
    if digit > 1:
        point, is_power_loss = divmod((decade * 8 + digit - 2) * 7 % (2 * len(CRASH_POINTS)), 2)
        crashes.append(crash(bool(is_power_loss), *CRASH_POINTS[point]))
        if choose.random() < 0.5:
            victim = choose.choice(('leader', 'replica', 'replica', 'all'))
            crashes.append(crash(choose.random() < 0.7, victim, choose.choice(('open', *LEADER_STAGES[1:], *REPLICA_STAGES))))
    return Scenario(
        seed, size, mode, old, new,
        has_checksums=choose.random() < 0.5,
        has_tablespace=choose.random() < 0.5,
        has_wal_directory=choose.random() < 0.4,
        has_unlogged_table=choose.random() < 0.6,
        has_cascade=size > 2 and choose.random() < 0.25,
        has_delayed_replica=size == 4 and choose.random() < 0.3,
        segment_megabytes=choose.choice((1, 1, 16)),
        option=option, lag=lag, crashes=tuple(crashes),
    )
