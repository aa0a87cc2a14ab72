"""The part of scripts/test-machines in which a membership change loses its claim."""
import os
import signal
import time
from pathlib import Path

from .checks import CONTROL, ETCDCTL, cluster, expect, healthy
from .site import Machine, Site, say


def overtake(node: Machine, command: str, other: Machine) -> None:
    """Suspend `command` once it has its claim, run another operation on `other`, and require that `command` then stops."""
    process = node.start(f'exec {command}')
    while f'on {node.name}' not in other.run(f'{ETCDCTL} get /service/shop/operation | grep preparing || true'):
        expect(process.poll() is None, f'{command} has ended without a claim')
        time.sleep(0.02)
    pid = int(Path(f'/proc/{process.pid}/task/{process.pid}/children').read_text())
    os.kill(pid, signal.SIGSTOP)
    try:
        time.sleep(10)
        other.run(f'{CONTROL} restart shop --rolling --force')
    finally:
        # nsenter stops itself when its child is stopped.
        for stopped in (pid, process.pid):
            os.kill(stopped, signal.SIGCONT)
    output = process.communicate(timeout=120)[0]
    # A request that was in progress times out instead. The caller checks that the membership is unchanged.
    has_stopped = 'has lost its claim' in output or 'timed out' in output
    expect(process.returncode == 1 and has_stopped, f'{command} has continued without its claim: {output}')
    say(f'the suspended command on {node.name} has stopped')


def suspended(site: Site) -> None:
    nodes, join = cluster(site, 3)
    new = site.machine('pg4', 4)
    overtake(new, join, nodes[0])
    new.run('! test -e /etc/patroni/patroni.yml')
    new.run(join)
    nodes.append(new)
    leader = healthy(nodes, nodes)
    others = [node for node in nodes if node is not leader]
    overtake(leader, 'patroni leave --yes', others[0])
    healthy(nodes, nodes)
    leader.run('patroni leave --yes')
    healthy(others, others)
