"""Makes the chart's Services select the role in their annotation `patroni/role`, without leaving them empty.

An agent that follows the Services takes its role label from the selector, or from that annotation if the selector has no role.
A Service therefore selects the fixed label `patroni/role` until its pods are relabelled. Other members, such as those with an older
image, take the label from their environment. The Service selects their value until they have restarted.

The script is part of the chart, because the values might name an image of an earlier release.
"""
import argparse
import json
import os
import re
import signal
import ssl
import sys
import time
import urllib.error
import urllib.request
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any

ACCOUNT = Path('/var/run/secrets/kubernetes.io/serviceaccount')
FIELD_MANAGER = 'switch-labels'
FIXED_LABEL = 'patroni/role'

Object = dict[str, Any]


def request(path: str, patch: Object | None = None) -> Any:
    host, port = os.environ['KUBERNETES_SERVICE_HOST'], os.environ['KUBERNETES_SERVICE_PORT']
    address = f'[{host}]:{port}' if ':' in host else f'{host}:{port}'
    namespace, token = ((ACCOUNT / name).read_text().strip() for name in ('namespace', 'token'))
    message = urllib.request.Request(
        f'https://{address}/api/v1/namespaces/{namespace}/{path}', json.dumps(patch).encode() if patch else None,
        {'Authorization': f'Bearer {token}', 'Content-Type': 'application/merge-patch+json'}, method='PATCH' if patch else 'GET')
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.load_verify_locations(ACCOUNT / 'ca.crt')
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    with opener.open(message, timeout=10) as response:
        return json.load(response)


@dataclass
class Member:
    name: str
    labels: dict[str, str]
    environment: dict[str, str | None]
    follows_services: bool

    @classmethod
    def from_pod(cls, pod: Object) -> 'Member':
        metadata, variables = pod['metadata'], pod['spec']['containers'][0].get('env', [])
        return cls(metadata['name'], metadata['labels'], {entry['name']: entry.get('value') for entry in variables},
                   'patroni/role-labels' in metadata.get('annotations', {}))

    def configured_value(self, role: str) -> str | None:
        return self.environment.get(f'PATRONI_KUBERNETES_{role}_LABEL_VALUE')

    @property
    def has_standby_leader_label(self) -> bool:
        """Whether the pod has a separate value for standby leaders, which does not follow the Services."""
        return self.labels.get('role') == self.configured_value('STANDBY_LEADER') != self.configured_value('LEADER')


class Service:
    """A Service as it was listed. A write fails with a conflict if the Service has changed since."""

    def __init__(self, service: Object, is_primary: bool) -> None:
        self._metadata = service['metadata']
        self._selector = {key: value for key, value in service['spec'].get('selector', {}).items() if key in ('role', FIXED_LABEL)}
        self._wanted = self._metadata.get('annotations', {}).get(FIXED_LABEL)
        self._role, self._fixed_value = ('LEADER', 'primary') if is_primary else ('FOLLOWER', 'replica')

    def advance(self, members: list[Member]) -> str | None:
        """Take the next step, and return what remains to wait for."""
        self._release_selector()
        # The Service has no selector with `store: endpoints`, and another label after `patronictl kubernetes migrate-labels`.
        if not self._wanted or not self._selector:
            return None
        configured = [(member, member.configured_value(self._role) or self._wanted)
                      for member in members if not member.follows_services]
        in_use = {value for member, value in configured if member.labels.get('role') == value}
        if in_use and self._selector not in [{'role': value} for value in in_use]:
            self._select('role', min(in_use))
        if outdated := [member.name for member, value in configured if value != self._wanted]:
            return f'these pods to restart with the new role label, or with an image for chart 3.5.0 or later: {", ".join(outdated)}'
        if self._selector == {'role': self._wanted}:
            return None
        if self._selector != {FIXED_LABEL: self._fixed_value}:
            self._select(FIXED_LABEL, self._fixed_value)
        if unchanged := [member.name for member in members if not self._is_relabelled(member)]:
            return f'these pods to change their role label: {", ".join(unchanged)}'
        # The EndpointSlice controller watches pods and Services separately, and must see the new labels first.
        time.sleep(1)
        self._select('role', self._wanted)
        return None

    def _is_relabelled(self, member: Member) -> bool:
        has_wanted_role = member.labels.get('role') == self._wanted
        if member.labels.get(FIXED_LABEL) == self._fixed_value:
            return has_wanted_role or member.has_standby_leader_label
        # The leader's new value might be the replicas' old one.
        return not (has_wanted_role and self._role == 'LEADER')

    def _select(self, label: str, value: str) -> None:
        self._patch({'spec': {'selector': {'role': None, FIXED_LABEL: None} | {label: value}}})
        self._selector = {label: value}
        print(f'the Service "{self._metadata["name"]}" selects {label}={value}', flush=True)
        self._release_selector()

    def _release_selector(self) -> None:
        """Give up the ownership, with which a server-side apply of another value would conflict."""
        entries = self._metadata.get('managedFields', [])
        if (others := [entry for entry in entries if entry['manager'] != FIELD_MANAGER]) != entries:
            self._patch({'metadata': {'managedFields': others or [{}]}})

    def _patch(self, patch: Object) -> None:
        metadata = patch.get('metadata', {}) | {'resourceVersion': self._metadata['resourceVersion']}
        path = f'services/{self._metadata["name"]}?fieldManager={FIELD_MANAGER}'
        self._metadata = request(path, patch | {'metadata': metadata})['metadata']


def advance(scope: str) -> set[str]:
    """Take the next step for both Services, and return what remains to wait for."""
    query = f'?labelSelector=application%3Dpatroni,cluster-name%3D{scope}'
    services = [Service(item, is_primary=item['metadata']['name'] == scope) for item in request(f'services{query}')['items']
                if item['metadata']['name'] in (scope, f'{scope}-repl')]
    members = [Member.from_pod(pod) for pod in request(f'pods{query}')['items']
               if re.fullmatch(rf'{scope}-\d+', pod['metadata']['name']) and pod['status'].get('phase') not in ('Succeeded', 'Failed')]
    return {waiting for service in services if (waiting := service.advance(members))}


def switch(scope: str) -> None:
    # SIGTERM must not end the program while it owns a selector. PID 1 receives the signal only if it is blocked or handled.
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    reported: set[str] = set()
    while True:
        try:
            if not (waiting := advance(scope)):
                return
        except urllib.error.HTTPError as error:
            if error.code != HTTPStatus.CONFLICT:
                raise
            continue
        for reason in sorted(waiting - reported):
            print(f'waiting for {reason}', flush=True)
        reported = waiting
        if signal.sigtimedwait([signal.SIGTERM], 1):
            sys.exit(128 + signal.SIGTERM)


def main() -> int:
    parser = argparse.ArgumentParser(prog=FIELD_MANAGER, description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('scope', help='the name of the cluster')
    parser.add_argument('--required', action='store_true', help='a change is pending, so fail if a permission is missing')
    options = parser.parse_args()
    try:
        switch(options.scope)
    except OSError as error:
        print(f'could not update the selectors of the Services: {error}', file=sys.stderr)
        if isinstance(error, urllib.error.HTTPError) and error.code == HTTPStatus.FORBIDDEN:
            print('HINT: To change the role label, allow the ServiceAccount to list, watch and patch Services.', file=sys.stderr)
            return int(options.required)
        return 1
    return 0


if __name__ == '__main__':
    sys.exit(main())
