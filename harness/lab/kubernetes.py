"""A real Kubernetes API server as the DCS of members that do not run in pods."""

import subprocess
import sys
from pathlib import Path

from . import ROOT, Failed

SETTINGS = {'namespace': 'chaos', 'labels': {'application': 'patroni'}}


def install() -> None:
    """Fetch kube-apiserver unless it is installed. Call this function before entering a network namespace."""
    script = 'import runpy, sys; runpy.run_path(sys.argv[1])["api_server"]()'
    if subprocess.call([sys.executable, '-c', script, ROOT / 'harness/kubernetes/lab.py']):
        raise Failed('could not install kube-apiserver')


class APIServer:
    """Runs harness/kubernetes/lab.py. The members must be named like its pods: chaos-0, chaos-1 and chaos-2."""

    def __init__(self, directory: Path, *arguments: str) -> None:
        self._state, self._log = directory / 'lab', directory / 'kubernetes.log'
        self._run('up', '--no-sa-dir', '--no-manifest', '--namespace', 'chaos', '--cluster', 'chaos', *arguments, check=True)

    def _run(self, *arguments: str, check: bool) -> None:
        with self._log.open('a') as log:
            subprocess.run(
                [sys.executable, ROOT / 'harness/kubernetes/lab.py', '--dir', self._state, *arguments], stdout=log, check=check
            )

    def kubeconfig(self, pod: str, host: str = '127.0.0.1') -> str:
        """Return a kubeconfig with the credentials of the pod's service account."""
        server = (
            next(line.split()[1] for line in (self._state / 'admin.kubeconfig').read_text().splitlines() if '"server"' in line)
            .strip(',')
            .replace('127.0.0.1', host)
        )
        return f"""apiVersion: v1
kind: Config
current-context: lab
clusters: [{{name: lab, cluster: {{server: {server}, certificate-authority: {self._state}/pods/{pod}/ca.crt}}}}]
contexts: [{{name: lab, context: {{cluster: lab, user: pod, namespace: chaos}}}}]
users: [{{name: pod, user: {{tokenFile: {self._state}/pods/{pod}/token}}}}]
"""

    def stop(self, keep: bool) -> None:
        self._run('down', *(['--keep'] if keep else []), check=False)
