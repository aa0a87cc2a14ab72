"""The cluster's certificate authority, certificates and kubeconfigs."""

import base64
import json
from pathlib import Path

from .host import run
from .network import API, API_HOSTS, API_SERVICE

NAMES = ','.join(['DNS:kubernetes.default.svc', *(f'IP:{ip}' for ip in ('127.0.0.1', API, API_SERVICE, *API_HOSTS.values()))])


def create(directory: Path, port: int, nodes: list[str]) -> None:
    pki = directory / 'pki'
    pki.mkdir()

    def issue(name: str, subject: str, *options: object) -> None:
        run('openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-days', 365,
            '-subj', subject, '-keyout', pki / f'{name}.key', '-out', pki / f'{name}.crt', *options)

    def embedded(name: str) -> str:
        return base64.b64encode((pki / name).read_bytes()).decode()

    def add_user(name: str, subject: str, server: str) -> None:
        issue(name, subject, *signed)
        cluster = {'server': f'https://{server}:{port}', 'certificate-authority-data': embedded('ca.crt')}
        user = {'client-certificate-data': embedded(f'{name}.crt'), 'client-key-data': embedded(f'{name}.key')}
        (path := directory / f'{name}.conf').touch(0o600)
        path.write_text(json.dumps({
            'apiVersion': 'v1', 'kind': 'Config', 'current-context': 'here', 'users': [{'name': name, 'user': user}],
            'clusters': [{'name': 'here', 'cluster': cluster}],
            'contexts': [{'name': 'here', 'context': {'cluster': 'here', 'user': name}}]}))

    signed = ('-CA', pki / 'ca.crt', '-CAkey', pki / 'ca.key', '-addext', 'basicConstraints=CA:FALSE')
    issue('ca', '/CN=authority')
    issue('api', '/CN=kube-apiserver', *signed, '-addext', f'subjectAltName={NAMES}')
    run('openssl', 'genrsa', '-out', pki / 'accounts.key', 2048)
    add_user('admin', '/O=system:masters/CN=admin', '127.0.0.1')
    add_user('proxy', '/CN=system:kube-proxy', API)
    for node in nodes:
        add_user(node, f'/O=system:nodes/CN=system:node:{node}', API)
