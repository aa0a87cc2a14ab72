"""The scenarios of scripts/test-nodes that change the values of a running release."""

import json
import subprocess
import time
from pathlib import Path
from typing import Any

from lab import ROOT, Failed
from lab.wait import poll

from .cluster import Cluster
from .observer import costing_only_switchovers, overwriting_selector
from .release import LOOP_WAIT, NAME, Release

MEMBERS = [f'{NAME}-{number}' for number in range(3)]
# A rolling update replaces each pod once, and each pod might be the leader at that time.
ROLLING_UPDATE = len(MEMBERS)
PROJECT_UID = 1000620000
# The seconds within which the agents follow an overwritten selector, and within which the chart's Job restores it for older pods.
RELABELLING, RESTORING = 3, 10


def label_values(value: str) -> dict[str, Any]:
    return {'leaderLabelValue': value, 'standbyLeaderLabelValue': value}


def pooler_values(mode: str) -> dict[str, Any]:
    return {'pgbouncer': {'enabled': True, 'mode': mode}}


def extract_chart(commit: str, directory: Path) -> Path:
    archive = subprocess.run(['git', 'archive', commit, 'deploy/helm/patroni'], cwd=ROOT, check=True, capture_output=True)
    subprocess.run(['tar', '-x', '-C', directory], input=archive.stdout, check=True)
    return directory / 'deploy/helm/patroni'


def emulate_restricted_scc(cluster: Cluster) -> None:
    """Assign a UID and an fsGroup to every new pod, as OpenShift's restricted SCC does."""
    context = f'Object.spec.securityContext{{runAsUser: {PROJECT_UID}, fsGroup: {PROJECT_UID}}}'
    rule = {'apiGroups': [''], 'apiVersions': ['v1'], 'operations': ['CREATE'], 'resources': ['pods']}
    mutation = {'patchType': 'ApplyConfiguration',
                'applyConfiguration': {'expression': f'Object{{spec: Object.spec{{securityContext: {context}}}}}'}}
    policy = {'matchConstraints': {'resourceRules': [rule]}, 'reinvocationPolicy': 'Never', 'mutations': [mutation]}
    for kind, spec in (('MutatingAdmissionPolicy', policy), ('MutatingAdmissionPolicyBinding', {'policyName': 'restricted'})):
        cluster.kubectl('create', '-f', '-', text=json.dumps({
            'apiVersion': 'admissionregistration.k8s.io/v1beta1', 'kind': kind, 'metadata': {'name': 'restricted'}, 'spec': spec}))
    if not poll(lambda: str(PROJECT_UID) in cluster.kubectl('run', 'probe', '--image=none', '--dry-run=server', '-ojson'), 60, 1):
        raise Failed('the admission policy does not assign a UID')


def check_uid(release: Release, uid: int) -> None:
    for member in MEMBERS:
        if (actual := int(release.execute(member, 'id', '-u'))) != uid:
            raise Failed(f'{member} runs with the UID {actual} instead of {uid}')


def wait_for_labels(release: Release, value: str) -> None:
    def are_labelled() -> bool:
        roles = {pod['metadata']['name']: pod['metadata']['labels'].get('role') for pod in release.pods()}
        if roles != dict.fromkeys(MEMBERS, 'replica') | {release.leader(): value}:
            raise Failed(f'the role labels are {roles}')
        selector = release.space.get('service', NAME)['spec']['selector']
        if selector != {'application': 'patroni', 'cluster-name': NAME, 'role': value}:
            raise Failed(f'the Service selects {selector}')
        return True

    release.space.wait(f'the leader has the label role={value}', are_labelled)


def prepare_for_rollout(release: Release) -> None:
    """Move the leader to the pod that is replaced last, so that it keeps its old settings for as long as possible."""
    release.switch_over(MEMBERS[0])
    release.prepare_for_fault()


def change_label_on_delete(release: Release, value: str) -> None:
    def pod_ids() -> set[str]:
        return {pod['metadata']['uid'] for pod in release.pods()}

    leader, pods = release.leader(), pod_ids()
    restarted = min(set(MEMBERS) - {leader})
    with costing_only_switchovers(release, f'OnDelete, upgrade to {value}', 0):
        release.upgrade(label_values(value) | {'updateStrategy': 'OnDelete'})
        release.wait_for_jobs()
        # An agent might undo a label in its next HA loop cycle.
        time.sleep(2 * LOOP_WAIT)
    if pod_ids() != pods:
        raise Failed('a pod was replaced although updateStrategy is OnDelete')
    with costing_only_switchovers(release, f'OnDelete, {restarted} restarts', 0):
        release.space.kubectl('delete', 'pod', restarted)
    for member, state in ((restarted, 'restarted'), (leader, 'not yet restarted')):
        with costing_only_switchovers(release, f'OnDelete, switchover to the {state} {member}', 1):
            release.switch_over(member)
    with costing_only_switchovers(release, 'OnDelete, the other pods restart', 1):
        release.space.run(ROOT / 'deploy/kubernetes/roll', '-n', release.space.name, NAME)
        release.wait_for_rollout()
        wait_for_labels(release, value)


def labels(_cluster: Cluster, release: Release) -> None:
    check_uid(release, PROJECT_UID)
    wait_for_labels(release, 'master')
    prepare_for_rollout(release)
    for value in ('primary', 'master'):
        with costing_only_switchovers(release, f'upgrade to {value}', ROLLING_UPDATE):
            release.upgrade(label_values(value))
            release.wait_for_rollout()
            wait_for_labels(release, value)
    for value in ('primary', 'master'):
        change_label_on_delete(release, value)
    # The revision of a label change has a selector that matches with every value.
    with costing_only_switchovers(release, 'OnDelete, rollback to the upgrade to primary', 0):
        release.roll_back()
        release.wait_for_jobs()
        wait_for_labels(release, 'primary')
    prepare_for_rollout(release)
    with overwriting_selector(release, 'rollback to the installation with master', ROLLING_UPDATE, RELABELLING):
        release.roll_back(1)
        release.wait_for_rollout()
        wait_for_labels(release, 'master')


def settings(release: Release) -> dict[str, Any]:
    """Return the settings that `rollback` changes, from the dynamic configuration and from the primary."""
    configuration = json.loads(release.annotations('config')['config'])
    parameters = configuration['postgresql'].get('parameters', {})
    return {name: parameters.get(name) for name in ('work_mem', 'maintenance_work_mem', 'shared_preload_libraries')} | {
        'maximum_lag_on_failover': configuration.get('maximum_lag_on_failover'),
        'pg_hba': configuration['postgresql'].get('pg_hba'),
        'effective work_mem': release.sql('SHOW work_mem')[0],
        'accepts clients without TLS': release.succeeds('SET work_mem TO DEFAULT', options='user=client password=client sslmode=disable')}


def wait_for_settings(release: Release, expected: dict[str, Any]) -> None:
    def are_applied() -> bool:
        if differences := {name: value for name, value in settings(release).items() if expected.get(name, value) != value}:
            raise Failed('; '.join(f'{name} is {value!r} instead of {expected[name]!r}' for name, value in differences.items()))
        return True

    release.space.wait('the settings are as expected', are_applied)


def upgrade_with_misspelt_library(release: Release) -> None:
    """Raise `Failed` unless the chart's Job fails, and names the library."""
    library, earlier = 'pg_stat_statement', {job['metadata']['uid'] for job in release.jobs()}
    release.upgrade({'dcs': {'postgresql': {'parameters': {'shared_preload_libraries': library}}}})

    def outcome() -> str | None:
        jobs = [job for job in release.jobs() if job['metadata']['uid'] not in earlier]
        for job in jobs:
            selector = f'job-name={job["metadata"]["name"]}'
            restarts = [container['restartCount'] for pod in release.space.get('pods', '-l', selector)['items']
                        for container in pod['status'].get('containerStatuses', [])]
            if (job['status'].get('failed') or any(restarts)) and library in release.space.kubectl('logs', '-l', selector, '--tail=-1'):
                return 'refused'
        return 'accepted' if jobs and all(job['status'].get('succeeded') for job in jobs) else None

    if release.space.wait('the Job has accepted or refused the library', outcome) != 'refused':
        raise Failed(f'the Job has accepted the misspelt library "{library}"')


def rollback(_cluster: Cluster, release: Release) -> None:
    release.wait_for_jobs()
    release.prepare_for_fault()
    expected = settings(release) | {'maintenance_work_mem': '96MB'}
    with costing_only_switchovers(release, 'upgrade with new settings', ROLLING_UPDATE):
        release.upgrade({'podAnnotations': {'example.com/restart': 'yes'}, 'dcs': {
            'maximum_lag_on_failover': 2097152,
            'postgresql': {'parameters': {'work_mem': '8MB'}, 'pg_hba': ['hostssl all all all scram-sha-256']}}})
        release.wait_for_rollout()
        wait_for_settings(release, {'maximum_lag_on_failover': 2097152, 'effective work_mem': '8MB', 'accepts clients without TLS': False})
    with costing_only_switchovers(release, 'a replica reconnects', 0):
        # The replicas might have connected before the new pg_hba was loaded.
        release.sql('SELECT pg_terminate_backend(min(pid), 30000) FROM pg_stat_replication')
    release.execute(release.leader(), 'patronictl', 'edit-config', '--force', '-p', 'maintenance_work_mem=96MB')
    with costing_only_switchovers(release, 'rollback', ROLLING_UPDATE):
        release.roll_back()
        release.wait_for_rollout()
        wait_for_settings(release, expected)
    with costing_only_switchovers(release, 'upgrade with a misspelt library', 0):
        upgrade_with_misspelt_library(release)
        wait_for_settings(release, expected)
    with costing_only_switchovers(release, 'rollback of the misspelt library', 0):
        release.roll_back()
        release.wait_for_rollout()
        wait_for_settings(release, expected)


def from_release(_cluster: Cluster, release: Release, chart: Path, image: dict[str, Any]) -> None:
    """Upgrade an earlier release to `chart` and to the values `image`, and roll it back."""
    wait_for_labels(release, 'master')
    prepare_for_rollout(release)
    with costing_only_switchovers(release, 'upgrade of the chart, the image and the label', ROLLING_UPDATE):
        release.upgrade(image | label_values('primary'), chart)
        release.wait_for_rollout()
        wait_for_labels(release, 'primary')
    prepare_for_rollout(release)
    with overwriting_selector(release, 'rollback', ROLLING_UPDATE, RELABELLING):
        release.roll_back()
        release.wait_for_rollout()
        wait_for_labels(release, 'master')


def offline_from_release(_cluster: Cluster, release: Release, chart: Path, image: dict[str, Any]) -> None:
    """Change the label without Helm's lookups, while the pods of an earlier release keep running."""
    wait_for_labels(release, 'master')
    prepare_for_rollout(release)
    with overwriting_selector(release, 'OnDelete, offline apply of the chart, the image and the label', 1, RESTORING):
        release.apply_offline(image | label_values('primary') | {'updateStrategy': 'OnDelete'}, chart)
        wait_for_labels(release, 'master')
    with costing_only_switchovers(release, 'OnDelete, the pods restart', 1):
        release.space.run(ROOT / 'deploy/kubernetes/roll', '-n', release.space.name, NAME)
        release.wait_for_rollout()
        wait_for_labels(release, 'primary')


def offline_with_old_image(_cluster: Cluster, release: Release, chart: Path, image: dict[str, Any]) -> None:
    """Change the chart and the label without Helm's lookups, and revert the label. Only the last step changes the image."""
    wait_for_labels(release, 'master')
    for value in ('primary', 'master'):
        prepare_for_rollout(release)
        with overwriting_selector(release, f'offline apply of {value} with the old image', ROLLING_UPDATE, RESTORING):
            release.apply_offline(label_values(value), chart)
            release.wait_for_rollout()
            wait_for_labels(release, value)
    with costing_only_switchovers(release, 'offline apply of the new image', ROLLING_UPDATE):
        release.apply_offline(image)
        release.wait_for_rollout()


def two_members(_cluster: Cluster, release: Release) -> None:
    """The only candidate returns with a new address, usually within the HA cycle in which the leader's pod is deleted."""
    release.prepare_for_fault()
    for number in range(5):
        with costing_only_switchovers(release, 'rolling update', 2):
            release.upgrade({'podAnnotations': {'example.com/restart': str(number)}})
            release.wait_for_rollout()


def pooler_mode(cluster: Cluster, release: Release) -> None:
    def wait_for_pooler_pods(count: int) -> None:
        release.space.wait(f'the Deployment has {count} pods',
                           lambda: len(release.space.get('pods', '-l', 'app.kubernetes.io/name=patroni-pooler')['items']) == count)

    def change_on_delete(mode: str, *pruned: str) -> None:
        with costing_only_switchovers(release, f'OnDelete, offline apply of {mode}', 0):
            with cluster.hiding_from_dns(f'{NAME}-sidecars'):
                release.apply_offline(pooler_values(mode) | {'updateStrategy': 'OnDelete'})
                release.space.kubectl('delete', '--wait=false', *pruned)
                time.sleep(20)
            # The total exceeds the default grace period of a pod, and the time for which a pooler tolerates failed lookups.
            time.sleep(30)
        with costing_only_switchovers(release, 'OnDelete, the pods restart', 1):
            release.space.run(ROOT / 'deploy/kubernetes/roll', '-n', release.space.name, NAME)
            release.wait_for_rollout()

    release.prepare_for_fault()
    with costing_only_switchovers(release, 'upgrade to deployment', ROLLING_UPDATE):
        release.upgrade(pooler_values('deployment'))
        release.wait_for_rollout()
    with costing_only_switchovers(release, 'the Deployment restarts', 0):
        release.space.kubectl('rollout', 'restart', f'deployment/{NAME}-pooler')
        release.space.kubectl('rollout', 'status', '--timeout=5m', f'deployment/{NAME}-pooler')
        wait_for_pooler_pods(2)
    with costing_only_switchovers(release, 'rollback to sidecar', ROLLING_UPDATE):
        release.roll_back()
        release.wait_for_rollout()
        wait_for_pooler_pods(0)
    change_on_delete('deployment', f'service/{NAME}-sidecars')
    change_on_delete('sidecar', f'deployment/{NAME}-pooler', f'service/{NAME}-poolers', f'poddisruptionbudget/{NAME}-pooler')
    wait_for_pooler_pods(0)


def changed_uid(_cluster: Cluster, release: Release) -> None:
    # A member that took a new base backup would have the primary's file instead of its own.
    marker = '/home/postgres/pgdata/pgroot/data/marker'
    release.prepare_for_fault()
    for member in MEMBERS:
        release.execute(member, 'sh', '-c', f'umask 077; echo {member} > {marker}')
    with costing_only_switchovers(release, f'upgrade to the UID {PROJECT_UID}', ROLLING_UPDATE):
        release.upgrade({'user': PROJECT_UID, 'group': PROJECT_UID})
        release.wait_for_rollout()
    check_uid(release, PROJECT_UID)
    for pod in release.pods():
        member, spec = pod['metadata']['name'], pod['spec']
        if release.execute(member, 'cat', marker).strip() != member:
            raise Failed(f'{member} has not kept its data directory')
        for container in spec.get('initContainers', []) + spec['containers']:
            context = spec['securityContext'] | container.get('securityContext', {})
            if not context.get('runAsNonRoot') or context.get('capabilities', {}).get('add'):
                raise Failed(f'the container "{container["name"]}" of {member} can run as root, or has added capabilities')
