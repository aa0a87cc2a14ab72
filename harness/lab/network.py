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
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass

from . import Failed

CLONE_NEWNET, PR_SET_PDEATHSIG, TUNSETIFF, IFF_TUN_NO_PI = 0x40000000, 1, 0x400454ca, 0x1001
_libc = ctypes.CDLL(None, use_errno=True)
# The forwarder shares one record per endpoint: delay, loss rate, bytes per second, and a bit mask of unreachable endpoints.
_LINK = struct.Struct('dddQ')


def call_libc(name: str, *arguments: int) -> None:
    if getattr(_libc, name)(*arguments) != 0:
        raise Failed(f'{name}: {os.strerror(ctypes.get_errno())}')


@dataclass(frozen=True)
class Impairment:
    """Affects the packets from and to `address`. A `bandwidth` of 0 bytes per second is unlimited."""
    address: str
    unreachable: tuple[str, ...] = ()
    delay: float = 0
    loss: float = 0
    bandwidth: float = 0


class VirtualNetwork:
    """One network namespace per host, and a hub namespace in which the calling thread stays.

    A child process forwards each packet between TUN devices, because many kernels lack netem. The namespaces are anonymous,
    so they disappear with their last process.
    """
    HUB, MTU = '10.77.0.1', 60000

    @staticmethod
    def is_possible() -> bool:
        return os.geteuid() == 0 and os.path.exists('/dev/net/tun')

    def __init__(self, count: int, seed: int) -> None:
        self._state, self._lock = mmap.mmap(-1, 4096), threading.Lock()
        self._impairments: list[Impairment] = []
        self._namespaces: dict[str, int] = {}
        devices = []
        for number in range(count + 1):
            call_libc('unshare', CLONE_NEWNET)
            devices.append(os.open('/dev/net/tun', os.O_RDWR | os.O_NONBLOCK))
            fcntl.ioctl(devices[-1], TUNSETIFF, struct.pack('16sH22x', b'wire', IFF_TUN_NO_PI))
            for command in ('link set lo up', f'address add {self.address(number)}/24 dev wire',
                            f'link set wire mtu {self.MTU} up'):
                subprocess.check_call(['ip', *command.split()])
            self._namespaces[self.address(number)] = os.open('/proc/thread-self/ns/net', os.O_RDONLY)
        call_libc('setns', self._namespaces[self.HUB], 0)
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
        """Return the address of the hub (0) or a host (from 1). harness/kubernetes/lab.py gives pods the same ones."""
        return f'10.77.0.{10 + number}' if number else self.HUB

    @property
    def addresses(self) -> tuple[str, ...]:
        return tuple(self._namespaces)

    @contextlib.contextmanager
    def inside(self, address: str) -> Iterator[None]:
        """Create the sockets and processes of the calling thread in the namespace of `address`."""
        call_libc('setns', self._namespaces[address], 0)
        try:
            yield
        finally:
            call_libc('setns', self._namespaces[self.HUB], 0)

    @contextlib.contextmanager
    def impaired(self, impairment: Impairment) -> Iterator[None]:
        """Apply `impairment` in addition to the others that are in effect."""
        with self._lock:
            self._impairments.append(impairment)
            self._publish(impairment.address)
        try:
            yield
        finally:
            with self._lock:
                self._impairments.remove(impairment)
                self._publish(impairment.address)

    def _publish(self, address: str) -> None:
        active = [impairment for impairment in self._impairments if impairment.address == address]
        unreachable = {self.addresses.index(other) for impairment in active for other in impairment.unreachable}
        record = _LINK.pack(max((one.delay for one in active), default=0), max((one.loss for one in active), default=0),
                            min((one.bandwidth for one in active if one.bandwidth), default=0),
                            sum(1 << number for number in unreachable))
        offset = _LINK.size * self.addresses.index(address)
        self._state[offset:offset + _LINK.size] = record

    def _forward(self, devices: list[int], generator: random.Random) -> None:
        delayed: list[tuple[float, int, int, bytes]] = []
        order, poll, busy_until = itertools.count(), select.poll(), [0.0] * len(devices)
        for device in devices:
            poll.register(device, select.POLLIN)

        def deliver(target: int, packet: bytes) -> None:
            with contextlib.suppress(OSError):
                os.write(devices[target], packet)

        def route(source: int, target: int, packet: bytes) -> None:
            due = now = time.monotonic()
            chance = generator.random()
            for end, other in ((source, target), (target, source)):
                delay, loss, bandwidth, unreachable = _LINK.unpack_from(self._state, _LINK.size * end)
                # A throttled link queues packets for at most one second.
                if unreachable >> other & 1 or chance < loss or busy_until[end] > now + 1:
                    return
                if bandwidth:
                    busy_until[end] = max(busy_until[end], now) + len(packet) / bandwidth
                due = max(due, max(now, busy_until[end]) + delay)
            if due > now:
                heapq.heappush(delayed, (due, next(order), target, packet))
            else:
                deliver(target, packet)
        while True:
            while delayed and delayed[0][0] <= time.monotonic():
                deliver(*heapq.heappop(delayed)[2:])
            timeout = math.ceil(1000 * max(0, delayed[0][0] - time.monotonic())) if delayed else None
            for device, _ in poll.poll(timeout):
                with contextlib.suppress(BlockingIOError):
                    for _ in range(50):
                        packet = os.read(device, 65536)
                        # Bytes 16 to 19 are the IPv4 destination. The hub receives every packet that is not for a host.
                        target = packet[19] - 10 if packet[16:19] == b'\x0a\x4d\x00' and packet[19] > 10 else 0
                        if packet[0] >> 4 == 4 and target < len(devices):
                            route(devices.index(device), target, packet)

    def close(self) -> None:
        os.kill(self._forwarder, signal.SIGKILL)
        os.waitpid(self._forwarder, 0)
