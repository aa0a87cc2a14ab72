"""A namespace on the Kubernetes cluster of KUBECONFIG, and a client that writes to a database in it."""

import base64
import itertools
import json
import os
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from . import Failed
from .psql import Psql
from .wait import poll

TIMEOUT = 600


class Namespace:
    """Creates a namespace. `close` deletes it."""

    def __init__(self, name: str, timeout: float = TIMEOUT) -> None:
        self.name, self._timeout = name, timeout
        self.kubectl('create', 'namespace', name)

    def close(self) -> None:
        self.kubectl('delete', 'statefulsets,deployments,jobs', '--all')
        self.kubectl('delete', 'pods', '--all', '--grace-period=1')
        self.kubectl('delete', 'namespace', self.name)

    def run(self, *command: str | Path, text: str | None = None) -> str:
        result = subprocess.run(command, input=text, capture_output=True, text=True, timeout=3 * TIMEOUT, check=False)
        if result.returncode:
            raise Failed(f'{" ".join(map(str, command))}: {result.stdout}{result.stderr}')
        return result.stdout

    def kubectl(self, *arguments: str, text: str | None = None) -> str:
        return self.run('kubectl', '-n', self.name, *arguments, text=text)

    def helm(self, command: str, release: str, chart: Path, values: dict[str, Any], *options: str) -> None:
        self.run('helm', command, release, chart, '-n', self.name, '-f', '-', *options, text=json.dumps(values))

    def create(self, kind: str, name: str, **fields: Any) -> None:
        metadata = {'name': name}
        self.kubectl('create', '-f', '-', text=json.dumps({'apiVersion': 'v1', 'kind': kind, 'metadata': metadata} | fields))

    def get(self, *arguments: str) -> Any:
        return json.loads(self.kubectl('get', *arguments, '-o', 'json'))

    def secret(self, name: str) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self.get('secret', name)['data'].items()}

    def reachable(self, uri: str) -> str:
        """Add the address of the URI's Service, because this host does not resolve the cluster's names."""
        service = uri.rpartition('@')[2].partition('.')[0]
        return f'{uri}{"&" if "?" in uri else "?"}connect_timeout=5&hostaddr={self.get("service", service)["spec"]["clusterIP"]}'

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        """Return the first true result of `condition`. A failed command counts as false."""
        errors = ['']

        def attempt() -> Any:
            try:
                return condition()
            except Failed as error:
                errors.append(str(error))
                return None

        if result := poll(attempt, self._timeout, 3):
            return result
        raise Failed(f'timed out waiting until {what}: {errors[-1]}\n{self.kubectl("get", "pods,jobs", "-owide")}')


class Writer(threading.Thread):
    """Inserts rows on one connection, which it reopens after an error, and records which were acknowledged."""

    _identifiers = itertools.count(os.getpid() << 32)

    def __init__(self, conninfo: str) -> None:
        super().__init__(daemon=True)
        self._psql, self._stopping = Psql('psql', conninfo), threading.Event()
        self.acknowledged: dict[str, float] = {}
        self.failures = 0
        self.start()

    def run(self) -> None:
        while not self._stopping.wait(0.2):
            identifier = str(next(self._identifiers))
            if self._psql.query(f'INSERT INTO ledger VALUES ({identifier})', 70) is None:
                self.failures += 1
            else:
                self.acknowledged[identifier] = time.monotonic()
        self._psql.close()

    def longest_pause(self, since: float) -> float:
        times = [since, *(moment for moment in list(self.acknowledged.values()) if moment > since), time.monotonic()]
        return max(after - before for before, after in itertools.pairwise(times))

    def stop(self) -> set[str]:
        self._stopping.set()
        self.join()
        return set(self.acknowledged)
