"""A client for one namespace of the API server that harness/kubernetes/lab.py has started."""

import base64
import json
import os
import ssl
import subprocess
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

from lab import Failed

Object = dict[str, Any]


class Namespace:
    """All requests have the permissions of a cluster administrator."""

    def __init__(self, lab: Path, name: str) -> None:
        self.lab, self.name = lab, name
        self.host, self.port = json.loads((lab / 'state.json').read_text())['service']
        self._tls = ssl.create_default_context(cafile=lab / 'ca.crt')
        self._tls.load_cert_chain(lab / 'pki/admin.crt', lab / 'pki/admin.key')

    def path(self, resource: str, version: str = 'v1') -> str:
        return f'/{"api" if version == "v1" else "apis"}/{version}/namespaces/{self.name}/{resource}'

    def request(self, method: str, path: str, body: Object | None = None) -> Object:
        content_type = 'application/merge-patch+json' if method == 'PATCH' else 'application/json'
        with closing(HTTPSConnection(self.host, self.port, context=self._tls, timeout=60)) as connection:
            connection.request(method, path, json.dumps(body) if body else None, {'Content-Type': content_type})
            response = connection.getresponse()
            result: Object = json.load(response)
        if response.status >= 400:
            raise Failed(f'{method} {path}: {result.get("message")}')
        return result

    def get(self, resource: str, version: str = 'v1') -> Object:
        return self.request('GET', self.path(resource, version))

    def secret(self, name: str) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self.get(f'secrets/{name}').get('data', {}).items()}

    def token(self, account: str) -> str:
        return str(self.request('POST', self.path(f'serviceaccounts/{account}/token'), {'spec': {}})['status']['token'])

    def run(self, *command: str | Path, text: str | None = None) -> str:
        """Run helm or kubectl, and return its output."""
        variables = {'KUBECONFIG': str(self.lab / 'admin.kubeconfig'), 'KUBECACHEDIR': str(self.lab / 'cache')}
        done = subprocess.run(command, input=text, env=os.environ | variables, capture_output=True, text=True, timeout=120,
                              check=False)
        if done.returncode:
            raise Failed(f'{command[0]} {command[1]} failed: {done.stderr.strip()}')
        return done.stdout

    def create_member(self, scope: str, ordinal: int) -> Object:
        """Create a pod as the StatefulSet controller would."""
        owner, name = self.get(f'statefulsets/{scope}', 'apps/v1')['spec'], f'{scope}-{ordinal}'
        template = owner['template']
        claims = [{'name': claim['metadata']['name'], 'emptyDir': {}} for claim in owner.get('volumeClaimTemplates', [])]
        spec = template['spec'] | {'volumes': template['spec']['volumes'] + claims, 'subdomain': owner['serviceName']}
        return self.request('POST', self.path('pods'), {'metadata': template['metadata'] | {'name': name}, 'spec': spec})

    def delete_pod(self, name: str) -> None:
        self.request('DELETE', self.path(f'pods/{name}?gracePeriodSeconds=0'))
