"""The write downtime when one node of a three-node `patroni init` cluster fails."""
import contextlib
import itertools
import json
import random
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from functools import partial

from .checks import CONTROL, ETCDCTL, cluster, expect, healthy, shows
from .site import Machine, Site, call, say, until
from .vip import IPV4, TIMEOUTS, ApplicationHost, describe


@contextlib.contextmanager
def killed(node: Machine) -> Iterator[None]:
    with isolated(node, reconnects=False):
        node.die()
        yield
    node.boot()


@contextlib.contextmanager
def isolated(node: Machine, reconnects: bool = True) -> Iterator[None]:
    port = ('ip', '-n', node.site.switch, 'link', 'set', node.port)
    call(*port, 'nomaster')
    yield
    if reconnects:
        call(*port, 'master', node.bridge)


@contextlib.contextmanager
def frozen(node: Machine) -> Iterator[None]:
    """The node is also disconnected, because the kernel of a frozen virtual machine acknowledges no packets."""
    with isolated(node):
        (node.group / 'cgroup.freeze').write_text('1')
        try:
            yield
        finally:
            (node.group / 'cgroup.freeze').write_text('0')


FAULTS: dict[str, Callable[[Machine], AbstractContextManager[None]]] = {'killed': killed, 'frozen': frozen, 'isolated': isolated}
# Whether the failing node runs the primary, and whether it runs etcd's leader.
ROLES = {'primary': (True, False), "primary and etcd's leader": (True, True), "replica and etcd's leader": (False, True)}


def move_etcd_leader(nodes: Sequence[Machine], target: Machine) -> None:
    def move() -> None:
        status = {node: json.loads(node.run(f'{ETCDCTL} endpoint status -w json'))[0]['Status'] for node in nodes}
        leaders = [node for node in nodes if status[node]['header']['member_id'] == status[node].get('leader')]
        if leaders and leaders != [target]:
            leaders[0].run(f'{ETCDCTL} move-leader {status[target]["header"]["member_id"]:x}')
        expect(leaders == [target], f"etcd's leader is not on {target.name}")
    until(move)


def choose_victim(nodes: Sequence[Machine], role: str) -> Machine:
    """Wait until the cluster tolerates a failure, and return a node with the role."""
    primary: Machine = healthy(nodes)
    is_primary, is_etcd_leader = ROLES[role]
    replica = random.choice([node for node in nodes if node is not primary])
    move_etcd_leader(nodes, primary if is_primary and is_etcd_leader else replica)
    shows(primary, f'{CONTROL} ready', 'can tolerate the failure of any single member')
    return primary if is_primary else replica


def begin(fault: AbstractContextManager[None], cleanup: contextlib.ExitStack) -> None:
    cleanup.enter_context(fault)
    # A commit that was in flight can still be acknowledged.
    time.sleep(0.2)


def measure(host: ApplicationHost, fault: AbstractContextManager[None]) -> dict[str, float]:
    """Return the longest interval between two commits, from before the fault until the clients write again."""
    with contextlib.ExitStack() as cleanup:
        return host.downtime(partial(begin, fault, cleanup))


def single_failures(site: Site) -> None:
    nodes, _ = cluster(site, 3, options=f'--synchronous --vip {IPV4}/24')
    results: dict[tuple[str, str], list[dict[str, float]]] = {case: [] for case in itertools.product(ROLES, FAULTS)}
    with contextlib.ExitStack() as cleanup:
        host = ApplicationHost(healthy(nodes), cleanup)
        host.start_haproxy()
        host.start_writer('vip', f'host={IPV4}')
        host.start_writer('haproxy', 'host=127.0.0.1 port=5000 target_session_attrs=read-write')
        for run, (role, fault) in itertools.product(range(1, site.options.runs + 1), results):
            victim = choose_victim(nodes, role)
            # The pause lets the cluster settle, and varies the phase of heartbeats and health checks.
            time.sleep(2 + random.random())
            results[role, fault].append(measure(host, FAULTS[fault](victim)))
            say(f'{run}: {victim.name}, {role}, {fault}: {describe(results[role, fault][-1])}')
        host.verify(healthy(nodes))
    say(f'client settings: sslmode=verify-full {TIMEOUTS}')
    for ((role, fault), runs), route in itertools.product(results.items(), host.writers):
        seconds = [run[route] for run in runs]
        say(f'measured: {role}, {fault}, through {route}: median {statistics.median(seconds):.2f} s, worst {max(seconds):.2f} s,'
            f' {sum(value <= 4 for value in seconds)} of {len(seconds)} within 4 s')
