"""The lasting faults of degraded.py.

test/bench/degradations.py
"""
from __future__ import annotations

import contextlib
import os
import socket
import ssl
import struct
import subprocess
import threading
import time

import alone
from certs import Authority
from group import Group
from node import PATIENCE, Failure, Tls, check
from testbed import Host, Testbed


class Fault:
    """An instance serves one run.  This base class is the control: it degrades nothing."""

    def __init__(self, label: str) -> None:
        self.label = label

    def prepare(self, bed: Testbed, targets: list[Host], cleanup: contextlib.ExitStack) -> None:
        """Runs before the members start.  cleanup unwinds after they have ended."""

    def apply(self, host: Host) -> None:
        pass

    def is_pending(self) -> bool:
        return False

    def verify(self, host: Host) -> None:
        """Raises Failure unless the fault has taken effect."""

    def release(self, host: Host) -> None:
        """Lifts whatever would delay the exit of a killed member."""


class SlowSyncs(Fault):
    def __init__(self, ms: int) -> None:
        super().__init__(f"Syncs of {ms:,} ms")
        self.delay = ms / 1000

    def apply(self, host):
        host.disk.delay, host.disk.longest = self.delay, 0

    def verify(self, host):
        check(host.disk.longest >= self.delay, "no sync of %s was delayed" % host.name)


class BadNetwork(Fault):
    def __init__(self, label: str, **settings: float) -> None:
        super().__init__(label)
        self.settings = settings

    def prepare(self, bed, targets, cleanup):
        self.wan = bed.wan

    def apply(self, host):
        self.wan.impair(host.address, **self.settings)

    def verify(self, host):
        check(self.wan.packets_impaired(host.address), "no packet of %s was dropped or delayed" % host.name)


class CgroupLimit(Fault):
    def __init__(self, label: str, limit: float) -> None:
        super().__init__(label)
        self.limit = limit

    def prepare(self, bed, targets, cleanup):
        self.groups = {host: cleanup.enter_context(Group("degraded")) for host in targets}
        for host, group in self.groups.items():
            check(group.path, "could not create a cgroup")
            host.wrapper = group.wrapper()


class CpuLimit(CgroupLimit):
    def apply(self, host):
        check(self.groups[host].limit_cores(self.limit), "could not limit CPU time")

    def verify(self, host):
        check(self.groups[host].throttled_periods(), "%s was never throttled" % host.name)

    def release(self, host):
        self.groups[host].limit_cores(1)


class IopsLimit(CgroupLimit):
    """Each target gets a loop device.  Its ext4 has no journal, whose kernel thread would write outside the cgroup."""

    def prepare(self, bed, targets, cleanup):
        super().prepare(bed, targets, cleanup)
        self.since = {}
        for host in targets:
            image, volume = os.path.join(host.directory, "image"), "%s.%s" % (bed.directory, host.name)
            os.mkdir(volume)
            subprocess.run(["mkfs.ext4", "-q", "-O", "^has_journal", image, "16G"], check=True)
            subprocess.run(["mount", "-o", "loop,nobarrier,noinit_itable", image, volume], check=True)
            cleanup.callback(subprocess.run, ["umount", volume], check=True)
            host.data, host.disk.is_real = os.path.join(volume, "data"), True
            self.apply(host)
            host.wrapper = self.groups[host].wrapper()
            self.probe(host)
            self.release(host)

    def probe(self, host):
        """The kernel does not count throttled requests, so this times some writes while they cannot disturb the member."""
        began = time.monotonic()
        subprocess.run([*host.wrapper, "dd", "if=/dev/zero", "of=%s.probe" % host.data, "bs=4k", "count=%d" % self.limit, "oflag=direct", "status=none"],
                       check=True, timeout=PATIENCE)
        check(time.monotonic() - began > 0.5, "the volume of %s is not throttled" % host.name)

    def writes(self, host):
        device = os.stat(os.path.dirname(host.data)).st_dev
        with open("/sys/dev/block/%d:%d/stat" % (os.major(device), os.minor(device))) as f:
            return int(f.read().split()[4])

    def apply(self, host):
        self.groups[host].limit_iops(os.path.dirname(host.data), self.limit)
        self.since[host] = time.monotonic(), self.writes(host)

    def verify(self, host):
        """Allows for background writeback, which cgroup v1 does not throttle."""
        began, writes = self.since[host]
        rate = (self.writes(host) - writes) / (time.monotonic() - began)
        check(0 < rate < 2 * self.limit, "%s writes %.1f times per second" % (host.name, rate))

    def release(self, host):
        self.groups[host].limit_iops(os.path.dirname(host.data), 1_000_000)


class SilentDns(Fault):
    """Peer URLs have host names.  Each host has its own name server, which stops responding."""

    def prepare(self, bed, targets, cleanup):
        alone.put("/etc/resolv.conf", "nameserver 127.0.0.1\n")
        alone.put("/etc/nsswitch.conf", "hosts: dns\n")
        self.silent = set()
        self.zone = {b"%c%s\4test\0" % (len(host.name), host.name.encode()): host.address for host in bed.hosts}
        for host in bed.hosts:
            host.peer_host = host.name + ".test"
            listener = host.inside(socket.socket, type=socket.SOCK_DGRAM)
            listener.bind(("127.0.0.1", 53))
            threading.Thread(target=self.serve, args=(host, listener), daemon=True).start()
            check(self.resolves(host, timeout=30), "the name server of %s does not work" % host.name)

    def serve(self, host, listener):
        while True:
            query, client = listener.recvfrom(512)
            if host not in self.silent:
                listener.sendto(self.response(query), client)

    def response(self, query):
        """An A record with a TTL of 1 s, no record for other types, or NXDOMAIN (RFC 1035)."""
        end = query.index(0, 12) + 1
        address = self.zone.get(query[12:end].lower())
        record = struct.pack(">HHHIH4s", 0xC00C, 1, 1, 1, 4, socket.inet_aton(address)) if address and query[end:end + 2] == b"\0\1" else b""
        return query[:2] + struct.pack(">5H", 0x8180 if address else 0x8183, 1, bool(record), 0, 0) + query[12:end + 4] + record

    def resolves(self, host, timeout):
        command = ["env", "RES_OPTIONS=timeout:%d attempts:1" % timeout, "getent", "ahostsv4", host.peer_host + "."]
        return host.inside(subprocess.run, command, capture_output=True).returncode == 0

    def apply(self, host):
        self.silent.add(host)

    def verify(self, host):
        check(not self.resolves(host, timeout=1), "%s still resolves names" % host.name)


class ExpiredCertificate(Fault):
    """Peers use mTLS.  The certificates with which the targets have connected expire."""
    LIFETIME = 30               # seconds; enough to start the cluster
    ERRORS = {10}               # X509_V_ERR_CERT_HAS_EXPIRED

    def prepare(self, bed, targets, cleanup):
        self.authority, self.files = Authority(bed.directory, "ca"), {}
        self.first_expiry = time.time() + self.LIFETIME - 1
        for host in bed.hosts:
            cert, key = self.files[host] = self.authority.issue(host.name, ip=host.address, seconds=self.LIFETIME if host in targets else None)
            host.scheme = "https"
            host.flags += ["--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", self.authority.cert, "--peer-client-cert-auth"]
        self.last_expiry = time.time() + self.LIFETIME

    def apply(self, host):
        check(time.time() < self.first_expiry, "the certificates expired before the cluster was ready")

    def is_pending(self):
        return time.time() < self.last_expiry

    def verify(self, host):
        try:
            with host.inside(socket.create_connection, (host.address, host.peer), PATIENCE) as connection:
                Tls(self.authority.cert).context().wrap_socket(connection, server_hostname=host.address).close()
        except ssl.SSLCertVerificationError as error:
            check(error.verify_code in self.ERRORS, "%s: %s" % (host.name, error))
        else:
            raise Failure("%s presents a valid certificate" % host.name)


class WrongCertificate(ExpiredCertificate):
    """Before they expire, the certificates are renewed for another address."""
    ERRORS = {10, 64}           # or X509_V_ERR_IP_ADDRESS_MISMATCH: a server may or may not adopt the renewal

    def apply(self, host):
        for new, old in zip(self.authority.issue(host.name + "-renewed", ip="192.0.2.99"), self.files[host]):
            os.rename(new, old)
        super().apply(host)


FAULTS = {
    "none": Fault("None"),
    **{"sync%d" % ms: SlowSyncs(ms) for ms in (50, 450, 1000, 2000)},
    "iops": IopsLimit("10 IOPS", 10),
    "cpu": CpuLimit("1% of a core", 0.01),
    "bandwidth": BadNetwork("128 kbit/s", rate=128_000),
    "rtt": BadNetwork("200 ms round trip", delay=0.1),
    "loss": BadNetwork("10% packet loss", loss=0.1),
    "mtu": BadNetwork("MTU black hole", mtu=1450),
    "dns": SilentDns("DNS timeouts"),
    "expired": ExpiredCertificate("Expired certificate"),
    "wrongcert": WrongCertificate("Wrong certificate"),
}
