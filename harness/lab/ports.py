"""The port allocator."""
import random
import socket
from collections.abc import Sequence

from . import Failed

# The range is below the ephemeral ports, so no outgoing connection occupies the port of a server that is restarting.
# It is also below the ports of Tests/IntegrationTests, which might run at the same time.
PORTS = range(10000, 20000)
# One shared iterator returns no port twice. Its order is independent of any seed, so that concurrent runs differ.
_candidates = iter(random.SystemRandom().sample(PORTS, len(PORTS)))


def is_free(port: int, host: str = '127.0.0.1') -> bool:
    with socket.socket() as probe:
        try:
            probe.bind((host, port))
        except OSError:
            return False
    return True


def is_listening(port: int, host: str = '127.0.0.1') -> bool:
    with socket.socket() as probe:
        probe.settimeout(1)
        return probe.connect_ex((host, port)) == 0


def free_port(hosts: Sequence[str] = ('127.0.0.1',)) -> int:
    """Return a TCP port that is free on all `hosts` and that this process has not allocated before."""
    for port in _candidates:
        if all(is_free(port, host) for host in hosts):
            return port
    raise Failed('no free port')
