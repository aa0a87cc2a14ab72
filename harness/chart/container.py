"""Runs a container of the chart on this host, without a kubelet and without an image. Requires root."""

import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from lab import ROOT, Failed
from lab.ports import free_port
from lab.sandbox import Sandbox

from .api import Namespace, Object

ACCOUNT = '/run/secrets/kubernetes.io/serviceaccount'
# Kubernetes rejects a loopback address in Endpoints. Nothing connects to this address.
POD_IP = '192.0.2.1'


class Image(Sandbox):
    """The programs in /usr/local/bin: the binaries from $BUILD and the scripts from `scripts`."""

    def __init__(self, scripts: Path = ROOT / 'deploy/image') -> None:
        super().__init__('patroni-chart.', password='')
        self.stage_binaries()
        for script in scripts.iterdir():
            shutil.copy(script, self.dir / 'bin')
        # The values name backup repositories that do not exist.
        (self.dir / 'bin/pgbackrest').symlink_to('/bin/false')


class Container:
    """A container with the command, environment variables, Secrets and ServiceAccount from the pod spec.

    Its root directory is a private overlay of the host's. It shares the host's network. `volumes` maps the name of a volume
    to a directory of the host, and the other volumes are empty.
    """

    def __init__(self, image: Image, namespace: Namespace, pod: Object, name: str,
                 volumes: Mapping[str, Path] | None = None) -> None:
        self._image, self._namespace, self._pod = image, namespace, pod
        self._directory = Path(tempfile.mkdtemp(dir=image.dir))
        self.log = self._directory / 'log'
        spec = pod['spec']
        container = next(entry for entry in spec['containers'] + spec.get('initContainers', []) if entry['name'] == name)
        self.command: list[str] = container.get('command', ['entrypoint', 'patroni']) + container.get('args', [])
        self.user, self.group = (spec['securityContext'].get(key, 999) for key in ('runAsUser', 'runAsGroup'))
        self.rest_port, self.postgres_port = free_port(), free_port()
        self.variables = {
            'PATH': f'{image.bindir}:/usr/local/bin:/usr/bin:/bin', 'HOME': '/home/postgres', 'LANG': 'C.UTF-8',
            'PATRONI_INITDB_LOCALE': 'C.UTF-8', 'PATRONI_POSTGRESQL_BIN_DIR': image.bindir,
            'KUBERNETES_SERVICE_HOST': namespace.host, 'KUBERNETES_SERVICE_PORT': str(namespace.port),
        } | {entry['name']: self._value(entry) for entry in container.get('env', [])}
        for server, port in (('RESTAPI', self.rest_port), ('POSTGRESQL', self.postgres_port)):
            if f'PATRONI_{server}_LISTEN' in self.variables:
                self.variables |= {f'PATRONI_{server}_{key}': f'127.0.0.1:{port}' for key in ('LISTEN', 'CONNECT_ADDRESS')}
        self._mounts = {mount['mountPath']: (volumes or {}).get(mount['name']) or self._volume(mount['name'])
                        for mount in container.get('volumeMounts', []) if mount['name'][:15] != 'kube-api-access'}
        self._mounts[ACCOUNT] = self._files('account', {
            'token': namespace.token(spec['serviceAccountName']), 'namespace': namespace.name,
            'ca.crt': (namespace.lab / 'ca.crt').read_text()})

    def _value(self, entry: Object) -> str:
        source = entry.get('valueFrom', {})
        if reference := source.get('secretKeyRef'):
            return self._namespace.secret(reference['name'])[reference['key']]
        if reference := source.get('fieldRef'):
            return str({'metadata.name': self._pod['metadata'].get('name'), 'metadata.namespace': self._namespace.name,
                        'status.podIP': POD_IP}[reference['fieldPath']])
        return str(entry.get('value', ''))

    def _volume(self, name: str) -> Path:
        secret = next(volume for volume in self._pod['spec']['volumes'] if volume['name'] == name).get('secret')
        return self._files(name, self._namespace.secret(secret['secretName']) if secret else {})

    def _files(self, name: str, files: Mapping[str, str]) -> Path:
        directory = self._directory / name
        directory.mkdir()
        directory.chmod(0o777)
        for file, content in files.items():
            (directory / file).write_text(content)
            (directory / file).chmod(0o440)
            shutil.chown(directory / file, 0, self.group)
        return directory

    def _command_line(self, command: Sequence[str]) -> list[str]:
        layers, root = self._directory / 'layers', self._directory / 'layers/root'
        shared = {path: Path(path) for path in ('/dev', str(Path(self._image.bindir).parent))}
        programs = self._image.dir / 'bin'
        steps: list[list[object]] = [
            ['mkdir', '-p', layers], ['mount', '-t', 'tmpfs', 'layers', layers],
            ['mkdir', root, layers / 'upper', layers / 'work'],
            ['mount', '-t', 'overlay', '-o', f'lowerdir=/,upperdir={layers}/upper,workdir={layers}/work', 'root', root],
            ['mount', '-t', 'proc', 'proc', root / 'proc']]
        for target, source in (shared | self._mounts | {str(programs): programs}).items():
            steps += [['mkdir', '-p', f'{root}{target}'], ['mount', '--rbind', source, f'{root}{target}']]
        steps += [['ln', '-sf', *programs.iterdir(), root / 'usr/local/bin'],
                  # The image has an NSS module that reads this entry from the entrypoint's file.
                  ['sed', '-i', f'$a postgres:x:{self.user}:{self.group}::/home/postgres:/bin/sh', root / 'etc/passwd'],
                  ['chroot', root, 'setpriv', f'--reuid={self.user}', f'--regid={self.group}', '--clear-groups',
                   'env', '-i', *(f'{name}={value}' for name, value in self.variables.items()), *(command or self.command)],
                  # The shell must remain as PID 1, because a change of the user cancels --kill-child.
                  ['exit']]
        return ['unshare', '--mount', '--ipc', '--pid', '--kill-child', 'sh', '-ec',
                '\n'.join(shlex.join(map(str, step)) for step in steps)]

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        """Run `command`, by default the container's own. `stdout` of the result includes the standard error."""
        return subprocess.run(self._command_line(command), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=120, check=False)

    def output(self, *command: str) -> str:
        """Run a command that must succeed."""
        done = self.run(*command)
        if done.returncode:
            raise Failed(f'"{shlex.join(command or self.command)}" failed: {done.stdout.strip()}')
        return done.stdout

    @contextmanager
    def running(self) -> Iterator[subprocess.Popen[bytes]]:
        """Run the container's command in the background, and kill all its processes at the end."""
        process = self._image.spawn(self.log, *self._command_line(()), switch_user=False)
        try:
            yield process
        finally:
            process.kill()
            process.wait()
