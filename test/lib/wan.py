"""A network emulator: forwards IPv4 packets between TUN devices, with delay, loss, a rate limit and an MTU for each path.

Unlike router.py it works below TCP, so servers see real retransmissions and send queues.  It needs no netem, which some kernels lack.

test/lib/wan.py
"""
from __future__ import annotations

import dataclasses
import fcntl
import heapq
import itertools
import math
import os
import random
import select
import socket
import struct
import threading
import time

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000         # from linux/if_tun.h
MTU = 1500
POLL_INTERVAL = 0.2             # until close() is noticed


def open_tun(name: str) -> int:
    """Creates a device in the calling thread's network namespace."""
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    return device


@dataclasses.dataclass
class Path:
    """One direction between two hosts."""
    delay: float = 0            # seconds
    loss: float = 0             # probability
    mtu: int = MTU              # larger packets vanish without an ICMP error
    rate: float = math.inf      # bits per second
    queue: float = 0.5          # seconds of backlog at that rate, above which packets are dropped

    busy_until: float = 0
    bytes_passed: int = 0
    packets_impaired: int = 0   # dropped or delayed

    def arrival(self, size: int, now: float) -> float | None:
        """Returns when a packet arrives, or None if it is dropped."""
        if size > self.mtu or random.random() < self.loss or self.busy_until > now + self.queue:
            self.packets_impaired += 1
            return None
        self.busy_until = max(self.busy_until, now) + 8 * size / self.rate
        self.bytes_passed += size
        self.packets_impaired += self.busy_until + self.delay > now
        return self.busy_until + self.delay


class Wan:
    def __init__(self, devices: dict[str, int]) -> None:
        """devices: the TUN device of each address."""
        self.devices = devices
        self.paths = {ends: Path() for ends in itertools.permutations(devices, 2)}
        self.is_closed = False
        self.thread = threading.Thread(target=self.forward, daemon=True)
        self.thread.start()

    def impair(self, address: str, **settings: float) -> None:
        """Replaces all paths from and to a host, which resets their counters."""
        for ends in self.paths:
            if address in ends:
                self.paths[ends] = Path(**settings)

    def packets_impaired(self, address: str) -> int:
        return sum(path.packets_impaired for ends, path in self.paths.items() if address in ends)

    def bytes_to(self, address: str) -> int:
        return sum(path.bytes_passed for (_, target), path in self.paths.items() if target == address)

    def forward(self) -> None:
        in_flight, serial, devices = [], itertools.count(), list(self.devices.values())
        while not self.is_closed:
            timeout = max(in_flight[0][0] - time.monotonic(), 0) if in_flight else POLL_INTERVAL
            for device in select.select(devices, [], [], timeout)[0]:
                packet = os.read(device, MTU)
                source, target = socket.inet_ntoa(packet[12:16]), socket.inet_ntoa(packet[16:20])
                path = self.paths.get((source, target)) if packet[0] >> 4 == 4 else None
                if path and (arrival := path.arrival(len(packet), time.monotonic())):
                    heapq.heappush(in_flight, (arrival, next(serial), self.devices[target], packet))
            while in_flight and in_flight[0][0] <= time.monotonic():
                os.write(*heapq.heappop(in_flight)[2:])

    def close(self) -> None:
        self.is_closed = True
        self.thread.join()
