"""A running Kubernetes API server and its informer find the true state after a restore and after a forcing.  So does Patroni.

test/clients/relisting.py
"""
from __future__ import annotations

import json
import os
import signal
import subprocess

import pytest

import patroni_hosts
from cluster import Cluster
from content import told
from controlplane import CONFIGMAPS, ControlPlane, build, is_possible
from informers import Informer
from node import Failure, check, missing, wait_until
from patroni_hosts import options  # noqa: F401
from skips import last_skip, restore_all
from upgrades import LAST, finish_upgrade, raised, released, restart

pytestmark = pytest.mark.manual


class Cache:
    """Like client-go's informer, it resumes a watch that ends, and lists again only if that fails."""

    def __init__(self, plane: ControlPlane) -> None:
        self.plane, self.lists = plane, 0
        self.relist()

    def relist(self) -> None:
        listed = self.plane.call("GET", CONFIGMAPS + "?resourceVersion=0")
        self.names = {item["metadata"]["name"] for item in listed["items"]}
        self.informer = Informer(self.plane, CONFIGMAPS, int(listed["metadata"]["resourceVersion"]))
        self.lists += 1

    def known(self) -> set[str]:
        informer = self.informer
        end = informer.end
        self.names |= set(informer.events.copy())
        if end and "the watch fails" in end:
            self.relist()
        elif end:
            self.informer = Informer(self.plane, CONFIGMAPS, informer.revision)
        return self.names

    def reaches(self, names: set[str]) -> None:
        def has_reached() -> bool:
            try:
                return self.known() == names
            except Failure:
                return False
        wait_until(has_reached, "the informer has %s" % sorted(names), every=0.2)


def create(plane: ControlPlane, names: set[str]) -> set[str]:
    for name in sorted(names):
        wait_until(lambda name=name: plane.ask("POST", CONFIGMAPS, {"metadata": {"name": name}})[0] in (201, 409), "%s is created" % name, every=0.2)
    return names


@pytest.mark.parametrize("recovery", ["restore", "forcing"])
def test_true_state(server, ctl, directory, recovery):
    if not is_possible():
        missing("go")
    build()
    saved = directory + "/saved.db"
    with Cluster(server, 3) as cluster:
        cluster.start()
        members = survivor, *others = list(cluster.members.values())
        with ControlPlane(["http://" + m.endpoint for m in members], directory, compaction="5m", is_controlled=False) as plane:
            plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
            cache = Cache(plane)
            try:
                kept = create(plane, {"kept"})
                told(ctl, "--endpoints", survivor.endpoint, "get", "anything")
                told(ctl, "--endpoints", survivor.endpoint, "snapshot", "save", saved)
                survivor.stop()
                cache.reaches(kept | create(plane, {"lost-%d" % i for i in range(20)}))
                for member in others:
                    member.stop(signal.SIGKILL)
                if recovery == "forcing":
                    survivor.flags.append("--force-new-cluster")
                    cluster.start([survivor])
                else:
                    restore_all(ctl, cluster, saved)
                cache.reaches(kept | create(plane, {"new-1", "new-2"}))
                check(cache.lists > 1 and plane.server.poll() is None, "the informer has listed again, and nothing was restarted")
            finally:
                cache.informer.close()


@pytest.mark.clients
def test_patroni(options):  # noqa: F811
    """It keeps running through a forcing, and then fails over by comparing revisions of 13 digits."""
    with Cluster(options.server, 3) as cluster:
        cluster.start()
        survivor, *others = cluster.members.values()
        machines = primary, replica = [patroni_hosts.Machine(options, member, cluster) for member in others]
        try:
            for machine, role in zip(machines, ("primary", "replica")):
                machine.start()
                wait_until(lambda m=machine, r=role: m.is_(r), "a server is the " + role, every=0.2)
            for member in cluster.members.values():
                member.stop(signal.SIGKILL)
            survivor.flags.append("--force-new-cluster")
            cluster.start([survivor])
            floor = last_skip(survivor)[1]
            words = "--endpoints", survivor.endpoint, "get", "/service/two/leader"
            primary = wait_until(lambda: next((m for m in machines if m.is_("primary")), None), "a server is the primary", every=0.2)
            replica, = set(machines) - {primary}
            wait_until(lambda: replica.is_("replica"), "the other is a replica", every=0.2)
            primary.die()
            wait_until(lambda: replica.is_("primary"), "the replica takes over", every=0.2)
            leader, = json.loads(told(options.ctl, *words, "-w", "json"))["kvs"]
            check(leader["mod_revision"] > floor and replica.member.name in told(options.ctl, *words), "the new leader key: %s" % leader)
        except BaseException:
            for machine in machines:
                machine.explain()
            raise
        finally:
            for machine in machines:
                machine.die()


@pytest.mark.clients
def test_patroni_through_an_upgrade(options):  # noqa: F811
    """The previous release has restored the cluster.  It is upgraded, rolled back, upgraded for good, and restored."""
    old = released(LAST)
    with Cluster(old, 3) as cluster:
        cluster.start()
        members = list(cluster.members.values())
        first = members[0]
        saved = cluster.directory + "/saved.db"
        told(options.ctl, "--endpoints", first.endpoint, "snapshot", "save", saved)
        restore_all(released(LAST, "rusdctl"), cluster, saved)
        floor = last_skip(first)[1]
        python = options.patroni.removesuffix("patroni") + "python"
        argv = [python, os.path.join(os.path.dirname(__file__), "patroni_dcs.py"), *(member.endpoint for member in members)]
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as patroni:
            terms, cluster_id = [], first.told_status().header.cluster_id

            def ask_each():
                """Patroni rightly passes over a member that has yet to learn of an election."""
                cluster.wait_leader()
                for member in members:
                    print(member.endpoint, file=patroni.stdin, flush=True)
                    header = json.loads(patroni.stdout.readline() or "{}")
                    found = int(header.get("cluster_id", 0)), int(header.get("member_id", 0))
                    check(found == (cluster_id, member.told_status().header.member_id), "Patroni refuses %s: %s after %s" % (member.name, header, terms))
                    terms.append(int(header["raft_term"]))
                    check(terms == sorted(terms), "the term falls: %s" % terms)

            ask_each()
            for program in options.server, old, options.server:
                for member in members:
                    restart(cluster, member, program)
                    ask_each()
            check(terms[-1] < 100, "the term is raised while a rollback is possible: %s" % terms)
            finish_upgrade(options.ctl, first)
            wait_until(lambda: all(raised(member) and member.told_status().raftTerm > floor for member in members), "the term is raised")
            ask_each()
            restore_all(options.ctl, cluster, saved)
            ask_each()
            check(terms[-1] > last_skip(first)[1] > floor, "the terms: %s" % terms)
