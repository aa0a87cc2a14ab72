"""Changes of the role label on an API server without nodes. The chart's Job is real, and the test sets the pods' labels."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab import Failed
from lab.wait import poll

from .api import Namespace, Object
from .container import Container, Image

# The values for the leader and for the replicas.
Roles = tuple[str, str]
OLD, NEW, OTHER = ('master', 'standby'), ('primary', 'replica'), ('leader', 'follower')
FIXED = 'patroni/role'


def values(roles: Roles) -> Object:
    return {'leaderLabelValue': roles[0], 'standbyLeaderLabelValue': roles[0], 'followerLabelValue': roles[1],
            'existingSecret': 'passwords', 'tls': {'from': 'none'}}


class LabelledRelease:
    """A release with a leader and a replica."""

    def __init__(self, image: Image, namespace: Namespace, chart: Path, name: str) -> None:
        self._image, self._namespace, self._chart, self._name = image, namespace, chart, name
        self._started_jobs: set[str] = set()

    def _helm(self, command: str, content: Object) -> str:
        return self._namespace.run('helm', command, self._name, self._chart, '-n', self._namespace.name, '-f', '-',
                                   text=json.dumps(content))

    def install(self, follows: bool, extra: Object | None = None) -> None:
        self._helm('install', values(OLD) | (extra or {}))
        for ordinal in range(2):
            self._namespace.create_member(self._name, ordinal)
        self.label(OLD, follows)

    def upgrade(self, roles: Roles, extra: Object | None = None) -> None:
        self._helm('upgrade', values(roles) | (extra or {}))

    def roll_back(self, revision: int) -> None:
        self._namespace.run('helm', 'rollback', self._name, str(revision), '-n', self._namespace.name)

    def apply_offline(self, roles: Roles) -> None:
        self._namespace.run('kubectl', 'apply', '-n', self._namespace.name, '--server-side', '--force-conflicts', '-f', '-',
                            text=self._helm('template', values(roles)))

    def label(self, roles: Roles, follows: bool = True) -> None:
        for ordinal, (role, fixed) in enumerate(zip(roles, NEW, strict=True)):
            self._namespace.request('PATCH', self._namespace.path(f'pods/{self._name}-{ordinal}'), {'metadata': {
                'labels': {'role': role, FIXED: fixed if follows else None},
                'annotations': {'patroni/role-labels': 'from-services' if follows else None}}})

    def _services(self) -> list[Object]:
        return [self._namespace.get(f'services/{name}') for name in (self._name, f'{self._name}-repl')]

    def expect(self, label: str, roles: Roles, timeout: float = 0) -> None:
        """Raise `Failed` unless the Services select these values of the label, and no other role."""
        def selectors() -> list[Object]:
            return [service['spec']['selector'] for service in self._services()]

        expected = [{'application': 'patroni', 'cluster-name': self._name, label: role} for role in roles]
        if selectors() != expected and not poll(lambda: selectors() == expected, timeout):
            raise Failed(f'the selectors are {selectors()} instead of {expected}')

    def new_job(self) -> Container:
        job, = (job for job in self._namespace.get('jobs', 'batch/v1')['items']
                if job['metadata']['name'].startswith(f'{self._name}-labels-') and job['metadata']['uid'] not in self._started_jobs)
        self._started_jobs.add(job['metadata']['uid'])
        return Container(self._image, self._namespace, job['spec']['template'], 'switch')

    def run_job_without_python(self) -> int:
        job = self.new_job()
        return job.run(*('absent' if word == 'python3' else word for word in job.command)).returncode

    @contextmanager
    def changing(self, roles: Roles) -> Iterator[None]:
        """Start the Job. After the block, it must select the fixed label until the pods are relabelled, and then succeed."""
        job = self.new_job()
        with job.running() as process:
            if not poll(lambda: 'waiting for' in job.log.read_text(), 30):
                raise Failed(f'the Job does not wait: {job.log.read_text()}')
            yield
            self.expect(FIXED, NEW, 30)
            time.sleep(2)
            self.expect(FIXED, NEW)
            if (wanted := tuple(service['metadata']['annotations'][FIXED] for service in self._services())) != roles:
                raise Failed(f'the Services are annotated with {wanted}')
            self.label(roles)
            if process.wait(30):
                raise Failed(f'the Job has failed: {job.log.read_text()}')
        self.expect('role', roles)


def with_following_pods(release: LabelledRelease) -> None:
    """Helm selects the fixed label, and the Job completes the change without owning the selector"""
    release.install(follows=True)
    for roles in (NEW, OTHER, OTHER[::-1]):
        release.upgrade(roles)
        release.expect(FIXED, NEW)
        with release.changing(roles):
            pass
    release.upgrade(OTHER[::-1])
    release.new_job().output()
    release.roll_back(4)
    release.new_job().output()
    release.expect('role', OTHER[::-1])
    release.roll_back(1)
    release.expect('role', OLD)


def with_older_pods(release: LabelledRelease) -> None:
    """Helm keeps the selectors while a pod does not follow them, and the Job changes them later"""
    release.install(follows=False)
    release.upgrade(NEW)
    with release.changing(NEW):
        release.expect('role', OLD)
        release.label(OLD)
    release.upgrade(NEW)
    release.expect('role', NEW)


def offline_with_older_pods(release: LabelledRelease) -> None:
    """after every offline apply, the Job restores the selectors for older pods"""
    release.install(follows=False)
    release.new_job().output()
    release.apply_offline(NEW)
    with release.changing(NEW):
        release.expect('role', OLD)
        release.apply_offline(NEW)
        release.expect('role', OLD, 30)
        release.label(OLD)


def to_another_image(release: LabelledRelease) -> None:
    """with an image without Python, the Job fails only for a change, and the selectors stay"""
    release.install(follows=True)
    statuses = [release.run_job_without_python()]
    release.upgrade(NEW, {'image': {'tag': 'other'}})
    release.expect('role', OLD)
    if (statuses := [*statuses, release.run_job_without_python()]) != [0, 1]:
        raise Failed(f'the Jobs exited with {statuses}')


def without_permission(release: LabelledRelease) -> None:
    """without permission for Services, the Job fails only for a change"""
    release.install(follows=False, extra={'rbac': {'create': False}})
    release.new_job().output()
    release.upgrade(NEW, {'rbac': {'create': False}})
    done = release.new_job().run()
    if done.returncode != 1 or 'HINT: ' not in done.stdout:
        raise Failed(f'the Job exited with {done.returncode}: {done.stdout}')
    release.expect('role', OLD)


SCENARIOS = (with_following_pods, with_older_pods, offline_with_older_pods, to_another_image, without_permission)
