"""Each kind of child has the mappings, descriptors, capabilities and sandbox that its row in proctypelist.h gives it.

transfer.py and takeover.py check the two kinds that only they can hold still.

test/cluster/inheritance.py
"""
from __future__ import annotations

import os
import signal
import socket

import pytest

from cluster import Cluster
from node import PATIENCE, free_ports, title_of, wait_until
from otlp import Sink, tracing_flags
from proctypes import ROWS, SUPPORT, check_row, kind_of

pytestmark = [pytest.mark.slow, pytest.mark.dedicated, pytest.mark.skipif(not SUPPORT["seccomp"], reason="no seccomp")]

WAITING = {"startup", "responder"}


def test_running_member(program, tmp_path):
    with Sink() as sink, Cluster(program, 2, flags=["--initial-cluster-state=auto", "--corrupt-check-time=1h"]) as cluster:
        member = cluster.members["m0"]
        member.flags = [*member.flags, *tracing_flags(sink.address), "--archive-command=true", "--audit-log=%s/audit" % tmp_path,
                        "--log-outputs=stderr,%s/log" % tmp_path, "--listen-metrics-urls=http://127.0.0.1:%d" % free_ports(1)[0]]
        cluster.start()
        expected = set(ROWS) - WAITING - {"transfer", "takeover"}
        # A restarted logger could inherit much more than the first.
        first = [pid for pid, kind in member.processes().items() if kind in ("logger", "audit")]
        for pid in first:
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: len({pid for pid, kind in member.processes().items() if kind in ("logger", "audit")} - set(first)) == 2, "the loggers restart")
        with socket.create_connection(("127.0.0.1", member.client), PATIENCE) as client:
            client.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0")
            assert client.recv(1)
            backend = "127.0.0.1:%d" % client.getsockname()[1]
            wait_until(lambda: set(member.processes().values()) >= expected and any(backend in title_of(pid) for pid in member.processes()), "every kind runs")
            checked = set()
            for pid, kind in member.processes().items():
                title = title_of(pid)
                # The connections of probes and other clients may end at any time.
                if backend in title or " from " in title or " to " in title or kind not in ("backend", "peer"):
                    check_row(pid, member.pid, serves_connection=kind == "peer" and " from " in title)
                    checked.add(kind_of(pid))
        assert checked == expected


def test_waiting_member(program):
    with Cluster(program, 2, flags=["--initial-cluster-state=auto"]) as cluster:
        member = cluster.members["m1"]
        member.launch()
        member.tells("waiting", "it waits for the seed")
        with socket.create_connection(("127.0.0.1", member.client), PATIENCE) as client:
            client.sendall(b"GET /livez HTTP/1.1\r\n")
            wait_until(lambda: set(member.processes().values()) == WAITING, "a responder serves the connection")
            for pid in member.processes():
                check_row(pid, member.pid)
