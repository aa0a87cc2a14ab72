"""One random history of a release."""

import json
import random
from pathlib import Path

from .api import Namespace
from .comparison import differences, snapshot
from .container import Image
from .release import Release
from .values import DYNAMIC, IMMUTABLE, MUTABLE, OPERATOR_EDITS, Choices, nested, sample

# Consecutive seeds cover every combination of a method and a store.
METHODS = ('helm', 'offline', 'helm client-side', 'helm, then offline')
STORES = ('configmaps', 'endpoints')
STEPS = 10


class History:
    """The seed determines all steps. Each step is printed before it runs."""

    def __init__(self, image: Image, namespace: Namespace, chart: Path, seed: int) -> None:
        self._random = random.Random(seed)
        self._method, store = METHODS[seed % len(METHODS)], STORES[(seed + seed // len(METHODS)) % len(STORES)]
        print(f'seed {seed}: {self._method}, {store}', flush=True)
        self._release = Release(image, namespace, chart, store)
        self._is_offline = self._method == 'offline'
        self._options = ['--server-side=false'] if self._method == 'helm client-side' else []
        self._pool = dict(MUTABLE)
        self._base = {'store': store} | sample(self._random, IMMUTABLE, 1)
        if store == 'configmaps':
            leader_object = self._pool.pop('leaderObject')
            self._base['leaderObject'] = self._random.choice(['', '', *leader_object])
        if 'offline' in self._method:
            # An offline rendering cannot generate passwords or a certificate.
            self._base |= {'passwords': dict.fromkeys(('superuser', 'replication', 'restapi', 'admin'), 'secret'),
                           'tls': {'from': 'none'}}
            self._pool['tls'] = [tls for tls in MUTABLE['tls'] if tls['from'] != 'chart']
        self._revisions: list[Choices] = []
        self._edits: Choices = {}
        self._edits_since_job: set[str] = set()

    def run(self) -> list[str]:
        """Return the differences from a fresh installation."""
        try:
            self._install()
            for step in range(STEPS):
                if self._method == 'helm, then offline' and step == STEPS // 3:
                    self._report('hand over to offline rendering')
                    self._release.hand_over(nested(self._base | self._current))
                    self._is_offline = True
                    self._settle()
                if self._random.random() < 0.4:
                    self._edit()
                actions = [self._change, self._change, self._remove] + ([self._revert] if step else [])
                self._random.choice(actions)()
            if 'applyDcs' in self._current:
                self._upgrade({path: value for path, value in self._current.items() if path != 'applyDcs'})
            actual = snapshot(self._release.objects(), self._release.dynamic_configuration())
            self._release.remove()
            self._install_fresh()
            return list(differences(actual, snapshot(self._release.objects(), self._release.dynamic_configuration())))
        finally:
            self._release.remove()

    @property
    def _current(self) -> Choices:
        return self._revisions[-1]

    def _report(self, step: str, details: object = None) -> None:
        print(f'  {step}{"" if details is None else " " + json.dumps(details)}', flush=True)

    def _sample(self, dynamic: int, others: int) -> Choices:
        return sample(self._random, DYNAMIC, dynamic) | sample(self._random, self._pool, others)

    def _install(self) -> None:
        choices = self._sample(4, 8)
        # Without applyDcs, `dcs` is only the initial configuration, which the chart does not track.
        choices.pop('applyDcs', None)
        self._report('1: install', self._base | choices)
        if self._is_offline:
            self._release.sync(nested(self._base | choices))
        else:
            self._release.helm('install', nested(self._base | choices), *self._options)
        self._revisions.append(choices)
        self._release.bootstrap()
        self._settle()

    def _install_fresh(self) -> None:
        """Always use Helm, so that an offline rendering must also equal an installation with access to Kubernetes."""
        self._report('fresh installation')
        self._release.helm('install', nested(self._base | self._current))
        self._release.bootstrap()
        self._release.settle()
        # An edit takes effect unless a Job has replaced it with a value that is still set.
        edits = {path: value for path, value in self._edits.items() if path not in self._current or path in self._edits_since_job}
        if edits:
            self._release.edit_config(nested(edits)['dcs'])

    def _change(self) -> None:
        self._upgrade(self._current | self._sample(2, 6))

    def _remove(self) -> None:
        self._upgrade({path: value for path, value in self._current.items() if self._random.random() < 0.5})

    def _revert(self) -> None:
        revision = self._random.randint(1, len(self._revisions) - 1)
        if self._is_offline:
            self._upgrade(self._revisions[revision - 1])
            return
        self._report(f'{len(self._revisions) + 1}: roll back to {revision}')
        self._release.roll_back(revision, '--history-max=0', *self._options)
        self._revisions.append(self._revisions[revision - 1])
        self._settle()

    def _upgrade(self, choices: Choices) -> None:
        changed = {path: value for path, value in choices.items() if (path, value) not in self._current.items()}
        self._report(f'{len(self._revisions) + 1}: {"sync" if self._is_offline else "upgrade"}',
                     {'set': changed, 'remove': sorted(self._current.keys() - choices.keys())})
        if self._is_offline:
            self._release.sync(nested(self._base | choices))
        else:
            self._release.helm('upgrade', nested(self._base | choices), '--reset-values', '--history-max=0', *self._options)
        self._revisions.append(choices)
        self._settle()

    def _edit(self) -> None:
        edits = sample(self._random, OPERATOR_EDITS, 2)
        self._report('edit-config', edits)
        self._release.edit_config(nested(edits)['dcs'])
        self._edits |= edits
        self._edits_since_job |= edits.keys()

    def _settle(self) -> None:
        if self._release.settle():
            self._edits_since_job.clear()
