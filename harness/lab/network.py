"""A virtual network that can be partitioned, delayed and made lossy."""
import contextlib
import ctypes
import fcntl
import heapq
import itertools
import math
import mmap
import os
import random
import select
import signal
import struct
import subprocess
import time
from collections.abc import Iterator

from . import Failed

CLONE_NEWNET, PR_SET_PDEATHSIG, TUNSETIFF, IFF_TUN_NO_PI = 0x40000000, 1, 0x400454ca, 0x1001
_libc = ctypes.CDLL(None, use_errno=True)


def _call(name: str, *arguments: int) -> None:
    if getattr(_libc, name)(*arguments) != 0:
        raise Failed(f'{name}: {os.strerror(ctypes.get_errno())}')


class VirtualNetwork:
    """One network namespace per member, and a hub namespace for the DCS and the calling thread, which stays in the hub.

    A child process forwards each packet between TUN devices, because many kernels lack netem. The namespaces are anonymous,
    so they disappear with their last process.
    """
    HUB, SERVICE, MTU = '10.77.0.1', '10.96.0.1', 60000

    @staticmethod
    def is_possible() -> bool:
        return os.geteuid() == 0 and os.path.exists('/dev/net/tun')

    def __init__(self, count: int, seed: int) -> None:
        # The forwarder shares this memory: one partition flag per endpoint, and the delay and the loss rate at offset 16.
        self._state = mmap.mmap(-1, 4096)
        self._namespaces: dict[str, int] = {}
        devices = []
        for number in range(count + 1):
            _call('unshare', CLONE_NEWNET)
            devices.append(os.open('/dev/net/tun', os.O_RDWR | os.O_NONBLOCK))
            fcntl.ioctl(devices[-1], TUNSETIFF, struct.pack('16sH22x', b'wire', IFF_TUN_NO_PI))
            for command in ('link set lo up', f'address add {self.address(number)}/24 dev wire',
                            f'link set wire mtu {self.MTU} up',
                            f'route add {self.SERVICE} dev wire' if number else f'address add {self.SERVICE} dev lo'):
                subprocess.check_call(['ip', *command.split()])
            self._namespaces[self.address(number)] = os.open('/proc/thread-self/ns/net', os.O_RDONLY)
        _call('setns', self._namespaces[self.HUB], 0)
        self._forwarder = os.fork()
        if self._forwarder == 0:
            try:
                _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
                signal.signal(signal.SIGINT, signal.SIG_IGN)
                # CPU load on the host must not add latency.
                os.setpriority(os.PRIO_PROCESS, 0, -10)
                self._forward(devices, random.Random(seed))
            finally:
                os._exit(1)
        for device in devices:
            os.close(device)

    def address(self, number: int) -> str:
        """Return the address of the hub (0) or a member (from 1). harness/kubernetes/lab.py gives pods the same ones."""
        return f'10.77.0.{10 + number}' if number else self.HUB

    @contextlib.contextmanager
    def inside(self, address: str) -> Iterator[None]:
        """Create the sockets and processes of the calling thread in the namespace of `address`."""
        _call('setns', self._namespaces[address], 0)
        try:
            yield
        finally:
            _call('setns', self._namespaces[self.HUB], 0)

    def partition(self, address: str, is_isolated: bool) -> None:
        """Drop all packets from and to a member, or stop doing so."""
        self._state[int(address.split('.')[3]) - 10] = is_isolated

    def impair(self, delay: float, loss: float) -> None:
        """Delay every packet by `delay` seconds, and drop the fraction `loss`."""
        self._state[16:32] = struct.pack('dd', delay, loss)

    def _forward(self, devices: list[int], generator: random.Random) -> None:
        delayed: list[tuple[float, int, int, int, bytes]] = []
        order, poll = itertools.count(), select.poll()
        for device in devices:
            poll.register(device, select.POLLIN)

        def deliver(source: int, target: int, packet: bytes) -> None:
            if not (self._state[source] or self._state[target]):
                with contextlib.suppress(OSError):
                    os.write(devices[target], packet)
        while True:
            while delayed and delayed[0][0] <= time.monotonic():
                deliver(*heapq.heappop(delayed)[2:])
            timeout = math.ceil(1000 * max(0, delayed[0][0] - time.monotonic())) if delayed else None
            for device, _ in poll.poll(timeout):
                source = devices.index(device)
                with contextlib.suppress(BlockingIOError):
                    for _ in range(50):
                        packet = os.read(device, 65536)
                        if packet[0] >> 4 != 4:
                            continue
                        # Bytes 16 to 19 are the IPv4 destination. The hub receives every packet that is not for a member.
                        target = packet[19] - 10 if packet[16:19] == b'\x0a\x4d\x00' and packet[19] > 10 else 0
                        delay, loss = struct.unpack('dd', self._state[16:32])
                        if target >= len(devices) or (loss and generator.random() < loss):
                            continue
                        if delay:
                            heapq.heappush(delayed, (time.monotonic() + delay, next(order), source, target, packet))
                        else:
                            deliver(source, target, packet)

    def close(self) -> None:
        os.kill(self._forwarder, signal.SIGKILL)
        os.waitpid(self._forwarder, 0)
