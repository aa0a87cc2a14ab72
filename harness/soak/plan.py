"""The input of a run, which can be saved and repeated."""

from __future__ import annotations

import json
from collections.abc import Collection
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from lab import Failed
from lab.kubernetes import pod_names

from .actions import ACTIONS
from .cluster_setup import ARCHIVES, KUBERNETES_OBJECTS, PATRONI, PREVIOUS, TESTED, Setup, draw_overload_setup, draw_setup
from .decoding import decode
from .schedule import PRIMARY, REPLICA, TRIGGER, Episode, draw_overloads, draw_schedule

DCS_TYPES = ('etcd3', 'kubernetes')


@dataclass(frozen=True)
class Plan:
    """With `has_fixed_roles`, a step's target is the member that had the role when the episode began."""

    seed: int
    setup: Setup
    episodes: list[Episode]
    has_fixed_roles: bool = False

    @staticmethod
    def draw(seed: int, episodes: int, only: Collection[str] = (), dcs: str = 'etcd3') -> Plan:
        """The plan depends only on the arguments, and not on the programs that run it."""
        setup = draw_setup(seed)
        if dcs == 'kubernetes':
            setup = setup.on_kubernetes(KUBERNETES_OBJECTS[seed % len(KUBERNETES_OBJECTS)])
        return Plan(seed, setup, draw_schedule(seed, setup, episodes, only))

    @staticmethod
    def draw_portable(seed: int, episodes: int, only: Collection[str] = (), dcs: str = 'etcd3') -> Plan:
        """Return a plan that Patroni can run unchanged, and whose times and targets do not depend on the product's speed."""
        setup = Plan.draw(seed, 0, dcs=dcs).setup.for_patroni()
        schedule = draw_schedule(seed, setup, episodes, only, is_portable=True)
        return Plan(seed, setup, [[replace(step, events=0) for step in steps] for steps in schedule], has_fixed_roles=True)

    @staticmethod
    def draw_overload(seed: int, episodes: int, only: Collection[str] = (), dcs: str = 'etcd3') -> Plan:
        """Return a portable plan whose episodes are all overload."""
        setup = draw_overload_setup(seed)
        if dcs == 'kubernetes':
            setup = setup.on_kubernetes(KUBERNETES_OBJECTS[seed % len(KUBERNETES_OBJECTS)]).for_patroni()
        return Plan(seed, setup, draw_overloads(seed, setup, episodes, only), has_fixed_roles=True)

    @staticmethod
    def load(path: Path) -> Plan:
        try:
            plan: Plan = decode(Plan, json.loads(path.read_text(encoding='utf-8-sig')), 'plan')
            plan._validate()
        except OSError as error:
            raise Failed(f'could not read the plan "{path}": {error.strerror}') from error
        except ValueError as error:
            raise Failed(f'the plan "{path}" is not valid: {error}') from error
        return plan

    def _validate(self) -> None:
        setup = self.setup
        if not 1 <= len(setup.members) <= 5 or len({member.name for member in setup.all_members}) < len(setup.all_members):
            raise ValueError('the setup requires 1 to 5 members with different names')
        if setup.members[0].is_spare:
            raise ValueError('the first member cannot be a spare node')
        if any(member.program not in (TESTED, PREVIOUS, PATRONI) for member in setup.members):
            raise ValueError(f"a member's program must be {TESTED}, {PREVIOUS} or {PATRONI}")
        if setup.dcs not in DCS_TYPES or not setup.etcd_members:
            raise ValueError('the setup requires the DCS etcd3 or kubernetes, and at least one etcd member')
        if setup.dcs == 'kubernetes' and [member.name for member in setup.members] != (pods := pod_names(len(setup.members))):
            raise ValueError(f'on Kubernetes, the members must have the names {", ".join(pods)}')
        if setup.kubernetes_objects not in KUBERNETES_OBJECTS:
            raise ValueError(f'kubernetes_objects must be one of {", ".join(KUBERNETES_OBJECTS)}')
        if setup.slowness.archive not in ('', *ARCHIVES):
            raise ValueError(f'the archive must be {" or ".join(ARCHIVES)}')
        if setup.uses_archive and (setup.has_backups or setup.has_standby_cluster):
            raise ValueError('an archive excludes backups and a standby cluster')
        decode(int, setup.settings.get('ttl'), 'plan.setup.settings.ttl')
        for step in (step for steps in self.episodes for step in steps):
            if step.action not in ACTIONS:
                raise ValueError(f'"{step.action}" is not an action')
            if not ACTIONS[step.action].requires(setup):
                raise ValueError(f'the setup lacks a feature that {step.action} requires')
            if step.target not in (PRIMARY, REPLICA, TRIGGER):
                raise ValueError(f'the target of {step.action} must be {PRIMARY}, {REPLICA} or {TRIGGER}')

    def save(self, path: Path) -> None:
        path.write_text(json.dumps(asdict(self), indent=1, ensure_ascii=False) + '\n')
