"""The values that a run can choose. A choice maps a path in values.yaml to a value, and `/` separates the keys of a path."""

import copy
import random
from typing import Any

from .api import Object

Choices = dict[str, Any]

PEER = {'podSelector': {'matchLabels': {'app': 'web'}}}
SMALL, LARGE = {'limits': {'memory': '512Mi'}}, {'requests': {'cpu': '1', 'memory': '1Gi'}}
PARAMETERS = 'dcs/postgresql/parameters'

DYNAMIC: dict[str, list[Any]] = {
    'dcs/ttl': [40, 60], 'dcs/loop_wait': [3, 5], 'dcs/failsafe_mode': [False, True, None],
    'dcs/synchronous_mode': [False, True, 'quorum'], 'dcs/maximum_lag_on_failover': [0, 4096],
    'dcs/slots/reports': [{'type': 'physical'}, {'type': 'logical', 'database': 'postgres', 'plugin': 'pgoutput'}],
    'dcs/slots/archive': [{'type': 'physical'}],
    'dcs/postgresql/use_pg_rewind': [False, True], 'dcs/postgresql/max_slot_wal_keep_percent': [10, 25],
    'dcs/postgresql/pg_hba': [['local all all peer', 'host all all all md5'], ['host all all 127.0.0.0/8 scram-sha-256']],
    f'{PARAMETERS}/work_mem': ['8MB', '16MB'], f'{PARAMETERS}/max_connections': [150, 200],
    f'{PARAMETERS}/shared_preload_libraries': ['pg_stat_statements', 'auto_explain,pg_stat_statements'],
    f'{PARAMETERS}/pg_stat_statements.max': [1000, 2000], f'{PARAMETERS}/auto_explain.log_min_duration': ['1s'],
}
MUTABLE: dict[str, list[Any]] = DYNAMIC | {
    'applyDcs': [False], 'replicas': [1, 2, 5],
    'config/log/level': ['DEBUG', 'WARNING'], 'config/tags/clonefrom': [True],
    'config/postgresql/parameters/log_connections': ['on'],
    'leaderLabelValue': ['master', 'leader'], 'standbyLeaderLabelValue': ['master'], 'followerLabelValue': ['standby'],
    'backups': [{'enabled': True, 'claimName': 'backups'}, {'enabled': True, 'claimName': 'backups', 'hours': [5], 'keepFull': 4},
                {'enabled': True, 's3': {'bucket': 'b', 'endpoint': 'store.invalid', 'encryption': 'passphrase'},
                 'settings': {'process-max': 2, 'repo1-cipher-pass': 'secret'}}],
    'pgbouncer/enabled': [True], 'pgbouncer/mode': ['deployment'], 'pgbouncer/replicas': [3],
    'pgbouncer': [{'enabled': True}, {'enabled': True, 'mode': 'deployment'}],
    'pgbouncer/settings': [{'max_client_conn': 500}], 'pgbouncer/service': [{'type': 'NodePort', 'annotations': {'a': 'b'}}],
    'networkPolicy': [{'enabled': True}, {'enabled': True, 'clients': [PEER]}, {'enabled': True, 'monitoring': [PEER]}],
    'tls': [{'from': 'none'}, {'from': 'secret', 'secretName': 'own-certificate'}, {'from': 'chart'},
            {'from': 'cert-manager', 'issuer': {'name': 'company'}}],
    'bypassApiService': [True, False], 'rbac/apiServers': [False], 'serviceAccount/name': ['database'],
    'service/type': ['NodePort', 'LoadBalancer'], 'service/port': [5433], 'service/annotations': [{'a': 'b'}, {'c': 'd'}],
    'service/publishNotReadyAddresses': [False],
    'roles': [[{'name': 'shop'}], [{'name': 'shop', 'memberOf': ['pg_monitor']}, {'name': 'reports'}]],
    'databases': [[{'name': 'shop', 'extensions': ['pg_trgm']}]],
    'podDisruptionBudget': [{'enabled': False}, {'maxUnavailable': 2}],
    'monitoring': [{'podMonitor': True, 'labels': {'a': 'b'}}, {'podMonitor': True, 'rules': True, 'lagBytes': 5}],
    'image/tag': ['17.1'], 'image/pullPolicy': ['Always'], 'image/pullSecrets': [[{'name': 'registry'}]],
    'restapiUser': ['api'], 'sharedMemory': ['1Gi'], 'openshift': [True], 'user': [5000], 'group': [5000],
    'resources': [SMALL, LARGE], 'jobs/resources': [SMALL], 'env': [[{'name': 'TZ', 'value': 'UTC'}]],
    'podAnnotations': [{'a': 'b'}], 'podLabels': [{'team': 'db'}], 'nodeSelector': [{'disk': 'ssd'}],
    'extraInitContainers': [[{'name': 'wait', 'image': 'tools'}]], 'extraContainers': [[{'name': 'logs', 'image': 'tools'}]],
    'extraVolumes': [[{'name': 'scratch', 'emptyDir': {}}]], 'tolerations': [[{'key': 'database', 'operator': 'Exists'}]],
    'affinity': [{'podAntiAffinity': {'requiredDuringSchedulingIgnoredDuringExecution': [
        {'topologyKey': 'rack', 'labelSelector': PEER['podSelector']}]}}],
    'topologySpreadConstraints': [[{'topologyKey': 'rack', 'maxSkew': 2, 'whenUnsatisfiable': 'ScheduleAnyway'}]],
    'siteFromZone': ['pod', 'node'], 'priorityClassName': ['system-cluster-critical'], 'updateStrategy': ['OnDelete'],
    'terminationGracePeriodSeconds': [600], 'leaderObject': ['lease'],
}
# A run chooses these at installation and never changes them. comparison.py gives the reasons.
IMMUTABLE: dict[str, list[Any]] = {
    'storage': [{'size': '20Gi'}, {'persistent': False}, {'wal': {'enabled': True}}], 'adminUser': ['owner'],
    'replicationUser': ['replicator'],
}
# The arguments of `patronictl edit-config`. They differ from the values above, so that the origin of a setting is unambiguous.
OPERATOR_EDITS: dict[str, list[Any]] = {
    'dcs/retry_timeout': [7, 8], f'{PARAMETERS}/log_lock_waits': ['on'], 'dcs/slots/manual': [{'type': 'physical'}],
    'dcs/ttl': [45, 50], 'dcs/postgresql/max_slot_wal_keep_percent': [40], f'{PARAMETERS}/work_mem': ['5MB', '6MB'],
    f'{PARAMETERS}/pg_stat_statements.max': [3000], 'dcs/postgresql/pg_hba': [['local all all trust']],
}


def nested(choices: Choices) -> Object:
    """Return the content of a values file."""
    result: Object = {}
    for path, value in sorted(choices.items()):
        *parents, name = path.split('/')
        section = result
        for parent in parents:
            section = section.setdefault(parent, {})
        section[name] = copy.deepcopy(value)
    return result


def sample(generator: random.Random, pool: dict[str, list[Any]], count: int) -> Choices:
    return {path: generator.choice(pool[path]) for path in generator.sample(sorted(pool), count)}
