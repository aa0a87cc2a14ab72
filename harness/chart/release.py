"""One release of the chart, with the parts of Kubernetes that act on it and that the API server alone lacks."""

import base64
import json
from pathlib import Path

from lab import Failed
from lab.wait import poll

from .api import Namespace, Object
from .container import Container, Image

SCOPE = 'shop'
RBAC = 'rbac.authorization.k8s.io/v1'
RESOURCES = {
    'v1': ['secrets', 'services', 'serviceaccounts'], 'apps/v1': ['statefulsets', 'deployments'], 'batch/v1': ['jobs'],
    'policy/v1': ['poddisruptionbudgets'], 'networking.k8s.io/v1': ['networkpolicies'],
    RBAC: ['roles', 'rolebindings', 'clusterroles', 'clusterrolebindings'], 'cert-manager.io/v1': ['certificates'],
    'monitoring.coreos.com/v1': ['podmonitors', 'prometheusrules']}
AGENT_RESOURCES = {'v1': ['configmaps', 'endpoints'], 'coordination.k8s.io/v1': ['leases'],
                   'discovery.k8s.io/v1': ['endpointslices']}
SYNC_MANAGER = 'argocd-controller'


def is_kept(item: Object) -> bool:
    return bool(item['metadata'].get('annotations', {}).get('helm.sh/resource-policy') == 'keep')


class Release:
    """The release SCOPE. Only one can exist on the API server at a time."""

    def __init__(self, image: Image, namespace: Namespace, chart: Path, store: str) -> None:
        self._image, self._namespace, self._chart, self._store = image, namespace, chart, store
        self._finished_jobs: set[str] = set()
        # The UIDs of the objects in the last offline rendering.
        self._synced: set[str] = set()

    def objects(self, resources: dict[str, list[str]] = RESOURCES) -> dict[str, Object]:
        """Return the objects with the cluster's label in all namespaces, by their API path."""
        found = {}
        for version, names in resources.items():
            prefix = '/api/v1' if version == 'v1' else f'/apis/{version}'
            for name in names:
                for item in self._namespace.request('GET', f'{prefix}/{name}?labelSelector=cluster-name%3D{SCOPE}')['items']:
                    namespace = item['metadata'].get('namespace')
                    found[f'{prefix}{f"/namespaces/{namespace}" if namespace else ""}/{name}/{item["metadata"]["name"]}'] = item
        return found

    def helm(self, command: str, values: Object, *options: str) -> str:
        if command == 'upgrade' and values.get('tls', {}).get('from', 'chart') == 'chart':
            self._delete_issued_certificate()
        return self._namespace.run('helm', command, SCOPE, self._chart, '-n', self._namespace.name, '-f', '-', *options,
                                   text=json.dumps(values))

    def roll_back(self, revision: int, *options: str) -> None:
        self._namespace.run('helm', 'rollback', SCOPE, str(revision), '-n', self._namespace.name, *options)

    def sync(self, values: Object) -> None:
        """Render offline, apply on the server and prune, as Argo CD does with ServerSideApply=true."""
        manifest = self.helm('template', values, '--kube-version', self._namespace.request('GET', '/version')['gitVersion'])
        # With -n, kubectl would reject the objects for the namespace `default`.
        self._namespace.run('kubectl', 'config', 'set-context', '--current', '--namespace', self._namespace.name)
        applied = json.loads(self._namespace.run('kubectl', 'apply', '--server-side', '--force-conflicts', '--field-manager',
                                                 SYNC_MANAGER, '-o', 'json', '-f', '-', text=manifest))
        current = {item['metadata']['uid'] for item in applied['items']}
        for path, item in self.objects().items():
            if item['metadata']['uid'] in self._synced - current and not is_kept(item):
                self._delete(path)
        self._synced = current

    def hand_over(self, values: Object) -> None:
        """Continue offline with the same values. Helm must give up its fields, or no other manager could remove them."""
        self._synced = {item['metadata']['uid'] for item in self.objects().values()}
        self.sync(values)
        for path, item in self.objects().items():
            entries = item['metadata'].get('managedFields', [])
            if owners := [entry for entry in entries if entry['manager'] == SYNC_MANAGER]:
                self._namespace.request('PATCH', path, {'metadata': {'managedFields': owners}})

    def bootstrap(self) -> None:
        """Run the first member until it has written the dynamic configuration."""
        pod = self._namespace.create_member(SCOPE, 0)
        self._issue_certificate()
        member = Container(self._image, self._namespace, pod, 'patroni')
        # The addresses of the API servers do not exist on this host.
        member.variables['PATRONI_KUBERNETES_BYPASS_API_SERVICE'] = 'false'
        with member.running() as agent:
            poll(lambda: agent.poll() is not None or self.dynamic_configuration(), 90, 0.2)
        self._namespace.delete_pod(pod['metadata']['name'])
        if not self.dynamic_configuration():
            raise Failed(f'the first member wrote no dynamic configuration:\n{member.log.read_text()[-2000:]}')

    def dynamic_configuration(self) -> Object:
        items = self._namespace.get(f'{self._store}?fieldSelector=metadata.name%3D{SCOPE}-config')['items']
        return dict(json.loads(items[0]['metadata'].get('annotations', {}).get('config', '{}'))) if items else {}

    def settle(self) -> bool:
        """Report the rollout as complete, and run each new Job for `dcs`. Return whether a Job ran."""
        self._issue_certificate()
        owner = self._namespace.get(f'statefulsets/{SCOPE}', 'apps/v1')
        status = dict.fromkeys(('replicas', 'updatedReplicas', 'readyReplicas'), owner['spec']['replicas'])
        self._namespace.request('PATCH', self._namespace.path(f'statefulsets/{SCOPE}/status', 'apps/v1'),
                                {'status': status | {'observedGeneration': owner['metadata']['generation']}})
        jobs = [job for job in self._namespace.get('jobs', 'batch/v1')['items']
                if '-dcs-' in job['metadata']['name'] and job['metadata']['uid'] not in self._finished_jobs]
        for job in jobs:
            self._client(job['spec']['template'], 'patronictl').output()
            self._finished_jobs.add(job['metadata']['uid'])
        return bool(jobs)

    def edit_config(self, patch: Object) -> None:
        """Change the dynamic configuration from a member's pod, as an operator does."""
        pod = self._namespace.create_member(SCOPE, 0)
        self._namespace.delete_pod(pod['metadata']['name'])
        self._client(pod, 'patroni').output(
            'entrypoint', 'sh', '-c', 'printf %s "$0" | patronictl -c /run/patroni/patroni.yml edit-config --force --apply -',
            json.dumps(patch))

    def remove(self) -> None:
        """Delete everything, including the kept objects, the agent's objects and Helm's history."""
        for path in self.objects() | self.objects(AGENT_RESOURCES):
            # Kubernetes deletes Endpoints together with the Service of the same name.
            if '/endpoints/' not in path:
                self._delete(path)
        for resource in ('endpoints', 'secrets', 'pods'):
            self._delete(self._namespace.path(resource))

    def _client(self, pod: Object, name: str) -> Container:
        container = Container(self._image, self._namespace, pod, name)
        container.variables['PATRONI_KUBERNETES_BYPASS_API_SERVICE'] = 'false'
        return container

    def _delete(self, path: str) -> None:
        self._namespace.request('DELETE', f'{path}?propagationPolicy=Background')

    def _delete_issued_certificate(self) -> None:
        """The chart refuses to take over a certificate from cert-manager, and its hint is to replace it."""
        for secret in self._namespace.get(f'secrets?fieldSelector=metadata.name%3D{SCOPE}-tls')['items']:
            if 'cluster-name' not in secret['metadata'].get('labels', {}):
                self._delete(self._namespace.path(f'secrets/{SCOPE}-tls'))

    def _issue_certificate(self) -> None:
        """Create the Secret that the pods mount, if the user or cert-manager provides it."""
        volumes = self._namespace.get(f'statefulsets/{SCOPE}', 'apps/v1')['spec']['template']['spec']['volumes']
        existing = {item['metadata']['name'] for item in self._namespace.get('secrets')['items']}
        files = {'ca.crt': 'ca.crt', 'tls.crt': 'apiserver.crt', 'tls.key': 'apiserver.key'}
        data = {key: base64.b64encode((self._namespace.lab / 'pki' / file).read_bytes()).decode() for key, file in files.items()}
        for volume in volumes:
            if volume['name'] == 'certificates' and (name := volume['secret']['secretName']) not in existing:
                self._namespace.request('POST', self._namespace.path('secrets'),
                                        {'metadata': {'name': name}, 'type': 'kubernetes.io/tls', 'data': data})
