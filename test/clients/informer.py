"""A Kubernetes API server that knows the members of two clusters, and does not notice when rusd takes the place of etcd.

Clients of the API server create, change and delete objects all the time.  An informer is told each of these changes once and in order, by one watch that
never ends, and whatever was acknowledged can be read.

test/clients/informer.py
"""
from __future__ import annotations

import subprocess
from typing import List

import pytest

from controlplane import ControlPlane, build, is_possible
from cluster import Cluster
from informers import served_all_the_time
from node import PATIENCE, check, missing, wait_until
from running import Running, endpoints_of

pytestmark = [pytest.mark.manual, pytest.mark.busy]


def move(server: str, ctl: str, old: str, directory: str) -> None:
    if not is_possible():
        missing("go")
    build()
    with Cluster(old, 3) as before, Cluster(server, 3) as after:
        before.start()
        after.start()
        words = ["follow", "--from", ",".join(endpoints_of(before)), "--snapshot-dir", directory]
        with Running(ctl, endpoints_of(after), *words) as follow:
            wait_until(lambda: any("following:" in line for line in follow.complaints), "the new cluster follows")
            endpoints = ["http://" + endpoint for endpoint in endpoints_of(before) + endpoints_of(after)]
            with ControlPlane(endpoints, directory, compaction="5m") as plane:
                plane.deploy(3)
                served_all_the_time(plane, lambda: switch(ctl, before, after, words))
                wait_until(lambda: follow.process.poll() is not None, "the command that followed ends")
                plane.scale(6)
                check(plane.server.poll() is None and plane.controllers.poll() is None, "nothing was restarted")


def switch(ctl: str, before: Cluster, after: Cluster, words: List[str]) -> None:
    stop = "kill -KILL " + " ".join(str(member.pid) for member in before.members.values())
    done = subprocess.run([ctl, "--endpoints", ",".join(endpoints_of(after)), *words, "--switch", "--stop-command", stop],
                          capture_output=True, text=True, timeout=2 * PATIENCE, check=False)
    check(done.returncode == 0, "the switch: %s%s" % (done.stdout, done.stderr))
    print("# " + done.stdout.strip())


def test_move_from_etcd(server, ctl, etcd, directory):
    version = subprocess.run([etcd, "--version"], capture_output=True, text=True, check=True).stdout.split()[2]
    if [int(number) for number in version.split(".")[:2]] < [3, 5]:
        pytest.skip("etcd %s cannot be followed, 3.5 can: make check-control-plane ETCD=/path/of/etcd" % version)
    move(server, ctl, etcd, directory)


def test_move_from_rusd(server, ctl, directory):
    move(server, ctl, server, directory)
