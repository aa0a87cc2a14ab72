"""The members and settings of a cluster, as drawn from a seed."""

from __future__ import annotations

import math
import random
from dataclasses import dataclass, field, replace
from typing import Any

from lab.kubernetes import pod_names

# The software that a member runs: the build under test, the previous release, or Patroni.
TESTED, PREVIOUS, PATRONI = 'tested', 'previous', 'patroni'
# The Kubernetes objects that hold the cluster's state. With a Lease, all keys except the leader lock are in Endpoints.
KUBERNETES_OBJECTS = CONFIGMAPS, ENDPOINTS, LEASE = 'ConfigMaps', 'Endpoints', 'Lease'
# The seconds that PostgreSQL needs to start or promote a small database, and to connect a synchronous standby.
PROMOTION_TIME = 10
# Each call of a slow archive takes long. A failing archive fails after the same time.
ARCHIVES = SLOW, FAILING = 'slow', 'failing'
# The calls of restore_command with which PostgreSQL starts a replica or promotes it.
ARCHIVE_CALLS = 6
# The values of ttl, loop_wait and retry_timeout.
TIMEOUTS = ((20, 2, 5), (20, 2, 8), (30, 5, 10), (30, 10, 10))
PATRONI_DEFAULTS = {'ttl': 30, 'loop_wait': 10, 'retry_timeout': 10, 'synchronous_mode': False}


@dataclass(frozen=True)
class MemberSetup:
    """`apply_delay` is recovery_min_apply_delay in seconds. A spare node becomes a member only through `add-member`."""

    name: str
    program: str = TESTED
    site: str = ''
    tags: dict[str, object] = field(default_factory=dict)
    apply_delay: int = 0
    is_spare: bool = False


@dataclass(frozen=True)
class Slowness:
    """The seconds that each step takes on every member, from the end of the bootstrap on.

    WAL reaches the last member `lag` to twice `lag` seconds late. With asynchronous replication, so does the WAL that it sends.
    `first_checkpoint` is the checkpoint that follows a promotion.
    """

    shutdown_checkpoint: int = 0
    crash_recovery: int = 0
    lag: int = 0
    archive: str = ''
    archive_call: int = 0
    first_checkpoint: int = 0

    @property
    def restart_time(self) -> int:
        """The additional seconds for the slowest way to stop a server and to bring it back."""
        checkpoints = self.first_checkpoint + self.shutdown_checkpoint
        return checkpoints + self.crash_recovery + 2 * self.lag + ARCHIVE_CALLS * self.archive_call

    def __str__(self) -> str:
        steps = {
            'shutdown checkpoint': self.shutdown_checkpoint,
            'first checkpoint': self.first_checkpoint,
            'crash recovery': self.crash_recovery,
            'lag': self.lag,
            f'{self.archive} archive': self.archive_call,
        }
        return ', '.join(f'{name} {seconds} s' for name, seconds in steps.items() if seconds)


@dataclass(frozen=True)
class Setup:
    """`settings` is the dynamic configuration without its `postgresql` section.

    `removes_data_directory` turns on both `remove_data_directory_*` settings. `has_disk_limits` adds the WAL reserve and the
    limit for slots, as `patroni init` does. `has_fast_archive` adds a WAL archive that is not slow. With
    `is_overloaded`, the nodes can have resource limits, and the episodes count as overload.
    """

    members: tuple[MemberSetup, ...]
    settings: dict[str, Any]
    dcs: str = 'etcd3'
    etcd_members: int = 1
    uses_newest_postgres: bool = False
    uses_slots: bool = True
    has_consumer: bool = False
    has_tablespace: bool = False
    has_linked_wal: bool = False
    has_backups: bool = False
    standby_delay: str = '30s'
    kubernetes_objects: str = CONFIGMAPS
    removes_data_directory: bool = True
    has_disk_limits: bool = False
    has_standby_cluster: bool = False
    uses_newest_pgbackrest: bool = False
    slowness: Slowness = Slowness()
    uses_rewind: bool = True
    has_fast_archive: bool = False
    shared_buffers: str = '16MB'
    is_overloaded: bool = False
    max_wal_size: str = '32MB'

    @property
    def is_slow(self) -> bool:
        return self.slowness != Slowness()

    @property
    def uses_archive(self) -> bool:
        """Whether the members share a WAL archive without pgBackRest."""
        return self.has_fast_archive or bool(self.slowness.archive)

    @property
    def standby_members(self) -> tuple[MemberSetup, ...]:
        return (MemberSetup('dr1'), MemberSetup('dr2')) if self.has_standby_cluster else ()

    @property
    def all_members(self) -> tuple[MemberSetup, ...]:
        return self.members + self.standby_members

    @property
    def removable_members(self) -> set[str]:
        """The members without which every leader can still commit. One member must always remain."""
        is_pair = len(self.members) == 2 and not self.is_strict and not self.has_standby_cluster
        return {member.name for member in self.members[0 if is_pair else 2 :]}

    @property
    def reconnection_time(self) -> int:
        """The seconds for one HA cycle and one DCS request."""
        return int(self.settings.get('loop_wait', 10)) + int(self.settings.get('retry_timeout', 10))

    @property
    def election_time(self) -> int:
        """The seconds for the expiry of the leader lock, one HA cycle, one DCS request, and a promotion."""
        return self.ttl + self.reconnection_time + PROMOTION_TIME

    @property
    def failover_timeout(self) -> int:
        return self.election_time + self.slowness.restart_time

    @property
    def earliest_lock_expiry(self) -> int:
        """The seconds from the failure of a leader until its lock can have expired."""
        return self.ttl - int(self.settings.get('loop_wait', 10))

    @property
    def allows_sealed_failover(self) -> bool:
        setting = self.settings.get('sealed_failover', True)
        has_patroni = any(member.program == PATRONI for member in self.members)
        # The promotion would outlast the leader lock.
        has_slow_archive = self.slowness.archive_call >= self.ttl / 10
        return not has_patroni and not has_slow_archive and (setting == 'always' or (bool(setting) and self.is_synchronous))

    @property
    def ttl(self) -> int:
        return int(self.settings['ttl'])

    @property
    def silence(self) -> int:
        return int(self.settings.get('sealed_failover_silence', 5))

    @property
    def is_synchronous(self) -> bool:
        return bool(self.settings.get('synchronous_mode'))

    @property
    def is_strict(self) -> bool:
        return self.is_synchronous and bool(self.settings.get('synchronous_mode_strict'))

    @property
    def is_mixed(self) -> bool:
        return any(member.program != TESTED for member in self.members)

    @property
    def is_upgradable(self) -> bool:
        """Debian 12's pgBackRest does not support the newest PostgreSQL, and a standby cluster does not follow an upgrade.

        An archive without pgBackRest cannot hold the WAL of two databases.
        """
        lacks_backup_tool = (self.has_backups and not self.uses_newest_pgbackrest) or self.uses_archive
        return not (self.uses_newest_postgres or self.is_mixed or self.has_standby_cluster or lacks_backup_tool)

    def with_programs(self, available: set[str]) -> Setup:
        """Return the setup in which the build under test replaces every program that is not available."""
        return replace(
            self,
            members=tuple(member if member.program in available else replace(member, program=TESTED) for member in self.members),
        )

    def for_patroni(self) -> Setup:
        """Return the setup without the features that Patroni 4.1 lacks."""
        unsupported = ('synchronous_cross_site', 'sealed_failover')
        settings = {name: value for name, value in self.settings.items() if name not in unsupported}
        members = tuple(
            replace(
                member,
                name=member.name.replace('ü', 'g'),
                program=TESTED,
                site='',
                tags={name: value.replace('ü', 'g') if isinstance(value, str) else value for name, value in member.tags.items()},
            )
            for member in self.members
        )
        objects = ENDPOINTS if self.kubernetes_objects == LEASE else self.kubernetes_objects
        return replace(self, members=members, settings=settings, has_backups=False, kubernetes_objects=objects)

    def on_kubernetes(self, objects: str) -> Setup:
        """Return the setup in which every member has the name of its pod. Patroni does not support a Lease."""
        objects = ENDPOINTS if objects == LEASE and self.is_mixed else objects
        names = dict(zip((member.name for member in self.members), pod_names(len(self.members)), strict=True))
        members = tuple(
            replace(
                member,
                name=names[member.name],
                tags={tag: names[str(value)] if tag == 'replicatefrom' else value for tag, value in member.tags.items()},
            )
            for member in self.members
        )
        return replace(self, members=members, dcs='kubernetes', kubernetes_objects=objects)

    def __str__(self) -> str:
        members = [
            member.name
            + ''.join(
                f' {word}'
                for word in (
                    *([member.program] if member.program != TESTED else []),
                    *([f'site={member.site}'] if member.site else []),
                    *([f'delay={member.apply_delay}s'] if member.apply_delay else []),
                    *(['spare'] if member.is_spare else []),
                    *(f'{name}={value}' for name, value in member.tags.items()),
                )
            )
            for member in self.members
        ]
        features = {
            f'Kubernetes {self.kubernetes_objects}': self.dcs == 'kubernetes',
            'newest PostgreSQL': self.uses_newest_postgres,
            'slots': self.uses_slots,
            'pg_rewind': self.uses_rewind,
            'fast archive': self.has_fast_archive,
            f'shared_buffers {self.shared_buffers}': True,
            f'max_wal_size {self.max_wal_size}': True,
            'consumer': self.has_consumer,
            'tablespace': self.has_tablespace,
            'linked pg_wal': self.has_linked_wal,
            'backups': self.has_backups,
            'remove_data_directory': self.removes_data_directory,
            'disk limits': self.has_disk_limits,
            'standby cluster': self.has_standby_cluster,
            f'{self.etcd_members} etcd members': self.etcd_members > 1,
        }
        return '; '.join(
            [
                ', '.join(members),
                ' '.join(f'{name}={value}' for name, value in self.settings.items() if value),
                ', '.join([*(name for name, is_on in features.items() if is_on), f'standby delay {self.standby_delay}']),
                *([str(self.slowness)] if self.is_slow else []),
            ]
        )


def draw_setup(seed: int) -> Setup:
    generator = random.Random(f'setup {seed}')

    def chance(probability: float) -> bool:
        return generator.random() < probability

    ttl, loop_wait, retry_timeout = generator.choice(TIMEOUTS)
    mode = generator.choice([False, True, 'quorum'])
    settings: dict[str, Any] = {
        'ttl': ttl,
        'loop_wait': loop_wait,
        'retry_timeout': retry_timeout,
        'synchronous_mode': mode,
        'synchronous_mode_strict': bool(mode) and chance(0.6),
        'failsafe_mode': chance(0.4),
    }
    names = [f'pg{number}' for number in range(1, generator.choice([2, 2, 3, 3, 3, 4, 5]) + 1)]
    programs = [TESTED] * len(names)
    if is_mixed := chance(0.2):
        programs[generator.randrange(len(names))] = generator.choice([PREVIOUS, PATRONI])
    elif chance(0.4):
        names[1] = 'pü2'
    has_sites = not is_mixed and chance(0.25)
    if has_sites and mode:
        settings['synchronous_cross_site'] = generator.choice(['prefer_remote', 'remote_only'])
    if not mode and not is_mixed and chance(0.3):
        settings['sealed_failover'] = 'always'
    if mode and len(names) > 3 and chance(0.4):
        settings['synchronous_node_count'] = 2
    members = []
    for index, name in enumerate(names):
        tags: dict[str, object] = {}
        # The first two members have no tags and are in different sites, so every leader has a possible synchronous standby.
        if index > 1:
            tags = {tag: True for tag in ('nofailover', 'nosync') if chance(0.2)}
            if chance(0.4):
                tags['replicatefrom'] = generator.choice([other for other in names[1:] if other != name])
        members.append(MemberSetup(name, programs[index], ['north', 'south', 'west'][index % 3] if has_sites else '', tags))
    uses_newest_postgres, uses_slots = chance(0.35), chance(0.85)
    setup = Setup(
        tuple(members),
        settings,
        etcd_members=3 if chance(0.25) else 1,
        uses_newest_postgres=uses_newest_postgres,
        uses_slots=uses_slots,
        has_consumer=uses_slots and chance(0.45),
        has_tablespace=chance(0.3),
        has_linked_wal=chance(0.4),
        has_backups=not is_mixed and chance(0.45),
        standby_delay=generator.choice(['5s', '30s', '-1']),
        removes_data_directory=chance(0.4),
        has_disk_limits=chance(0.6),
        uses_newest_pgbackrest=uses_newest_postgres or chance(0.7),
    )
    if mode and chance(0.4):
        settings['primary_stop_timeout'] = 15
    # Separate generators keep the other features of a seed independent of these.
    setup = _simplify(setup, random.Random(f'defaults {seed}'))
    if not is_mixed and not has_sites:
        setup = _vary_topology(setup, generator)
    setup = _slow_down(setup, random.Random(f'slowness {seed}'))
    return _vary_recovery(setup, random.Random(f'recovery {seed}'))


def draw_overload_setup(seed: int) -> Setup:
    """Return a small cluster that Patroni can run. Most are synchronous, because that mode permits a sealed failover."""
    generator = random.Random(f'overload setup {seed}')
    ttl, loop_wait, retry_timeout = generator.choice(TIMEOUTS)
    mode = generator.choice([False, True, 'quorum', 'quorum'])
    settings: dict[str, Any] = {
        'ttl': ttl,
        'loop_wait': loop_wait,
        'retry_timeout': retry_timeout,
        'synchronous_mode': mode,
        'synchronous_mode_strict': bool(mode) and generator.random() < 0.4,
        'failsafe_mode': generator.random() < 0.4,
        # `patroni init` sets this value.
        **({'sealed_failover_silence': 2} if generator.random() < 1 / 3 else {}),
    }
    members = tuple(MemberSetup(f'pg{number + 1}') for number in range(generator.choice([2, 3, 3])))
    return Setup(members, settings, shared_buffers='1MB', is_overloaded=True)


def _simplify(setup: Setup, generator: random.Random) -> Setup:
    """Possibly use Patroni's default settings or only two members, as most real clusters do."""
    if generator.random() < 0.5:
        setup = replace(
            setup,
            settings=dict(PATRONI_DEFAULTS),
            uses_rewind=False,
            uses_slots=True,
            removes_data_directory=False,
            has_disk_limits=False,
        )
    if generator.random() < 0.25 and not setup.is_mixed:
        settings = {name: value for name, value in setup.settings.items() if name != 'synchronous_node_count'}
        setup = replace(setup, members=setup.members[:2], settings=settings)
    if generator.random() < 0.25 and not setup.removes_data_directory:
        setup = replace(setup, uses_rewind=False)
    return setup


def _slow_down(setup: Setup, generator: random.Random) -> Setup:
    """Make every second setup as slow as a large database."""

    def seconds(least: int, most: int) -> int:
        return round(math.exp(generator.uniform(math.log(least), math.log(most))))

    if generator.random() < 0.5:
        return setup
    slowness = Slowness(shutdown_checkpoint=seconds(5, 90), crash_recovery=seconds(5, 90))
    # A synchronous standby that lags would delay every commit.
    if not setup.is_synchronous or 'nosync' in setup.members[-1].tags:
        slowness = replace(slowness, lag=generator.choice([1, 2]))
    if not setup.has_backups and not setup.has_standby_cluster and generator.random() < 0.7:
        slowness = replace(slowness, archive=generator.choice(ARCHIVES), archive_call=seconds(1, 20))
    return replace(setup, slowness=slowness)


def _vary_recovery(setup: Setup, generator: random.Random) -> Setup:
    """Vary what a crashed primary has on its disk, and where it finds WAL when it returns."""
    if generator.random() < 0.6:
        # A busy database has long checkpoints, and writes changed pages between them because it exceeds the shared buffers.
        setup = replace(setup, shared_buffers='1MB', slowness=replace(setup.slowness, first_checkpoint=generator.randint(20, 60)))
    if generator.random() < 0.8 and not (setup.has_backups or setup.has_standby_cluster or setup.uses_archive):
        setup = replace(setup, has_fast_archive=True)
    if setup.shared_buffers == '1MB' and generator.random() < 0.5:
        # Its checkpoints are triggered by the WAL volume, and so are restartpoints during its crash recovery.
        setup = replace(setup, max_wal_size='2MB')
    return setup


def _vary_topology(setup: Setup, generator: random.Random) -> Setup:
    """Possibly add a standby cluster, or make the last member a spare node or a delayed replica."""
    *others, last = setup.members
    variant = generator.choices(['standby cluster', 'spare', 'delayed', 'unchanged'], [3, 3, 2, 2])[0]
    if variant == 'standby cluster':
        # A restore of the primary cluster would require a new standby cluster.
        return replace(
            setup, members=setup.members[:2], has_standby_cluster=True, uses_slots=True, has_backups=False, etcd_members=1
        )
    if variant == 'spare' and last.name in setup.removable_members:
        last = replace(last, is_spare=True)
    if variant == 'delayed' and len(others) > 1:
        last = replace(last, apply_delay=4, tags=dict.fromkeys(('nofailover', 'nosync', 'noloadbalance'), True))
    return replace(setup, members=(*others, last))
