"""A real Kubernetes API server as the DCS of members that do not run in pods."""

import json
import ssl
import subprocess
import sys
from collections.abc import Sequence
from contextlib import closing
from http.client import HTTPException, HTTPSConnection
from pathlib import Path

from . import ROOT, Failed

SETTINGS = {'namespace': 'chaos', 'context': 'lab', 'labels': {'application': 'patroni'}}


def pod_names(count: int) -> list[str]:
    return [f'chaos-{number}' for number in range(count)]


def install() -> None:
    """Fetch kube-apiserver unless it is installed. Call this function before entering a network namespace."""
    script = 'import runpy, sys; runpy.run_path(sys.argv[1])["api_server"]()'
    if subprocess.call([sys.executable, '-c', script, ROOT / 'harness/kubernetes/lab.py']):
        raise Failed('could not install kube-apiserver')


class APIServer:
    """Runs harness/kubernetes/lab.py. The members must have the `pod_names`. `prefix` is a command that wraps the script."""

    def __init__(self, directory: Path, *arguments: str, prefix: Sequence[str] = ()) -> None:
        self._state, self._log = directory / 'lab', directory / 'kubernetes.log'
        self._script = [*prefix, sys.executable, str(ROOT / 'harness/kubernetes/lab.py'), f'--dir={self._state}']
        self._run('up', '--no-sa-dir', '--no-manifest', '--namespace', 'chaos', '--cluster', 'chaos', *arguments, check=True)
        state = json.loads((self._state / 'state.json').read_text())
        self._address = '{}:{}'.format(*state['service'])
        self.command: list[str] = state['procs']['apiserver-1']['argv']
        self.server_log = self._state / 'logs/apiserver-1.log'

    def _run(self, *arguments: str, check: bool) -> None:
        with self._log.open('a') as log:
            subprocess.run([*self._script, *arguments], stdout=log, check=check)

    def kubeconfig(self, pod: str) -> str:
        """Return a kubeconfig with the credentials of the pod's service account."""
        # Patroni does not support tokenFile.
        token = (self._state / 'pods' / pod / 'token').read_text()
        return f"""apiVersion: v1
kind: Config
current-context: lab
clusters: [{{name: lab, cluster: {{server: "https://{self._address}", certificate-authority: {self._state}/pods/{pod}/ca.crt}}}}]
contexts: [{{name: lab, context: {{cluster: lab, user: pod, namespace: chaos}}}}]
users: [{{name: pod, user: {{token: {token}}}}}]
"""

    def is_ready(self) -> bool:
        context = ssl.create_default_context(cafile=self._state / 'ca.crt')
        try:
            with closing(HTTPSConnection(self._address, context=context, timeout=3)) as connection:
                connection.request('GET', '/readyz')
                return connection.getresponse().status == 200
        except (OSError, HTTPException):
            return False

    def stop(self, keep: bool) -> None:
        self._run('down', *(['--keep'] if keep else []), check=False)
