"""Members of rusd or etcd with default timeouts, each on a host whose disk and peer network can be degraded.

    with Testbed(program) as bed:           inside the namespaces of alone.py
        bed.start()
        bed.members["m0"].disk.delay = 0.5
        bed.wan.impair(bed.members["m1"].address, loss=0.1)

Clients reach each host over a separate network, which is never degraded.

test/lib/testbed.py
"""
from __future__ import annotations

import concurrent.futures
import ctypes
import os
import subprocess
import tempfile
from collections.abc import Callable, Iterable
from typing import Any

import alone
from cluster import Cluster, Member
from node import Client, check
from slowdisk import SlowDisk
from wan import Wan, open_tun

CLONE_NEWNET = 0x40000000
CLIENT_PORT, PEER_PORT = 2379, 2380


def ip(*commands: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


class Host(Member):
    """A network namespace and a seccomp filter belong to a thread, so each host has one that starts its processes."""

    def __init__(self, bed: Testbed, number: int, program: str, flags: Iterable[str]) -> None:
        name = "m%d" % number
        super().__init__(program, name, os.path.join(bed.directory, name), (CLIENT_PORT, PEER_PORT), PEER_PORT, bed.members, flags)
        self.address = self.peer_host = "192.0.2.%d" % (number + 1)
        self.client_host, self.gateway = "198.51.100.%d" % (4 * number + 1), "198.51.100.%d" % (4 * number + 2)
        self.endpoint = "%s:%d" % (self.client_host, self.client)
        self.wrapper = []       # a command that executes the server
        self.thread = concurrent.futures.ThreadPoolExecutor(1)
        check(self.inside(ctypes.CDLL(None).unshare, CLONE_NEWNET) == 0, "could not create a network namespace")
        self.tun = self.inside(open_tun, "peers")
        self.inside(ip, "link set lo up", "address add %s/24 dev peers" % self.address, "link set peers txqueuelen 10000 up",
                    "link add clients type veth peer name %s netns %d" % (name, os.getpid()),
                    "address add %s/30 dev clients" % self.client_host, "link set clients up")
        ip("address add %s/30 dev %s" % (self.gateway, name), "link set %s up" % name)
        self.disk = self.inside(SlowDisk)

    def inside(self, function: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
        return self.thread.submit(function, *arguments, **named).result()

    @property
    def client_url(self) -> str:
        return "%s://%s" % ("https" if self.tls else "http", self.endpoint)

    @property
    def peer_url(self) -> str:
        return "%s://%s:%d" % (self.scheme, self.peer_host, self.peer)

    def argv(self) -> list[str]:
        return [*self.wrapper, self.program, "--name", self.name, "--data-dir", self.data,
                "--listen-client-urls", self.client_url, "--advertise-client-urls", self.client_url,
                "--listen-peer-urls", "%s://%s:%d" % (self.scheme, self.address, self.peer), "--initial-advertise-peer-urls", self.peer_url,
                "--initial-cluster", ",".join("%s=%s" % (name, host.peer_url) for name, host in self.everybody.items()), *self.flags]

    def launch(self) -> None:
        self.inside(super().launch)

    def close(self) -> None:
        self.disk.close()
        os.close(self.tun)
        self.thread.shutdown()


class Testbed(Cluster):
    def __init__(self, program: str, flags: Iterable[str] = (), count: int = 3) -> None:
        assert alone.is_inside(), "this would change the machine's network"
        # gRPC and both servers would use a proxy for any address but loopback.
        for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
            del os.environ[name]
        self.directory, self.router, self.members = tempfile.mkdtemp(prefix="rusd-testbed."), None, {}
        self.hosts = [Host(self, number, program, flags) for number in range(count)]
        self.members.update((host.name, host) for host in self.hosts)
        self.wan = Wan({host.address: host.tun for host in self.hosts})

    def __exit__(self, *exception: Any) -> None:
        try:
            super().__exit__(*exception)
        finally:
            self.wan.close()
            for host in self.hosts:
                host.close()

    def running(self) -> list[Host]:
        return [host for host in self.hosts if host.process.poll() is None]

    def term(self) -> int:
        return max(host.told_status().raftTerm for host in self.running())


def watch_with_leader(client: Client, key: bytes) -> Any:
    """Returns the stream of an established watch that requires a leader, as those of Kubernetes do."""
    send, stream = client.duplex("Watch/Watch", metadata=(("hasleader", "true"),))
    send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=key)))
    check(next(stream).created, "the watch was not created")
    return stream
