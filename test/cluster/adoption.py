"""Takeover of etcd's volumes at new peer URLs, and from Bitnami's chart and image.

test/cluster/adoption.py
"""
import contextlib
import os
import shutil
import signal
import subprocess

import pytest

import content
from cluster import ELECTION_MS, Cluster
from node import Node, change_members, check, wait_until
from takeovers import as_rusd, connect, fails, files, keys, kill, members, mount, programs, put, same_files, stopped_cluster, waits  # noqa: F401

pytestmark = [pytest.mark.slow, pytest.mark.inject]

AUTO = ["--initial-cluster-state=auto", "--initial-cluster-token=chart"]


@contextlib.contextmanager
def new_chart(program, volumes, directory):
    """Members with other names, ports, scheme and token, on copies of these members' volumes.  None is an empty volume."""
    secret = directory / "secret"
    secret.write_text("s" * 32)
    names = ["pod-%d" % i for i in range(len(volumes))]
    with Cluster(program, len(names), flags=[*AUTO, "--peer-secret-file=%s" % secret], scheme="https", names=names, election_ms=ELECTION_MS) as cluster:
        for member, volume in zip(cluster.members.values(), volumes):
            as_rusd(member)
            if volume:
                mount(volume, member)
        yield list(cluster.members.values())


def launch(*nodes):
    for node in nodes:
        node.launch()


def voters(node):
    return sorted((name, urls) for _, name, urls, _, is_learner in members(node) if not is_learner)


def all_serve(pods, expected):
    for pod in pods:
        pod.wait_ready()
        check(keys(pod) == expected, "%s has etcd's keys" % pod.name)
    wanted = [(pod.name, ["https://127.0.0.1:%d" % pod.peer]) for pod in pods]
    wait_until(lambda: voters(pods[0]) == wanted, "the voters have their new names and URLs")


def test_new_addresses(program, tmp_path):
    """The newest Raft log wins wherever its volume is.  The originals wait for a takeover too, and are left alone."""
    with stopped_cluster() as (_, a, b, c), new_chart(program, [b, c, a], tmp_path) as pods:
        before = files(a.data + "/member", b.data + "/member")
        launch(a, b)
        as_rusd(pods[1], RUSD_INJECT="takeover-fenced=kill")
        launch(*pods)
        check(pods[1].wait() != 0 and pods[1].logged("was interrupted"), "the winner is killed after its fence")
        as_rusd(pods[1])
        launch(pods[1])
        all_serve(pods, {b"first", b"acknowledged", b"uncommitted"})
        waits(a, "new peer URLs need --initial-cluster-state=auto")
        same_files(before, a.data + "/member", b.data + "/member")


def test_wrong_volumes(program, etcd, tmp_path):
    """Nothing is converted while a volume is missing, doubled or from another cluster."""
    with stopped_cluster() as (_, a, b, c), Node(etcd) as other:
        kill(other)
        with new_chart(program, [c, b, None], tmp_path) as pods:
            before = files(pods[0].data + "/member")
            launch(*pods)
            waits(pods[0], "no member in --initial-cluster has its data")
            for volume, reason in ((b, "the same member ID"), (other, "data of another cluster")):
                kill(pods[2])
                mount(volume, pods[2])
                launch(pods[2])
                waits(pods[0], reason)
            # Alone, this single member would have started at once.
            waits(pods[2], "data of another cluster")
            same_files(before, pods[0].data + "/member")
            kill(pods[2])
            mount(a, pods[2])
            launch(pods[2])
            all_serve(pods, {b"first", b"acknowledged", b"uncommitted"})


def remove(member, through):
    member_id = next(m[0] for m in members(through) if m[1] == member.name)
    with connect(through) as client:
        change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=member_id))


def test_members_removed_by_prestop_hook(program, etcd, ctl, tmp_path):
    """The last member takes over.  Of the removed ones, the first has never learned of its removal."""
    with Cluster(etcd, 3, flags=["--strict-reconfig-check=false"], election_ms=ELECTION_MS) as old:
        a, b, c = old.members.values()
        old.start()
        put(a, b"first")
        kill(a)
        # etcd waits forever for a change that it has forwarded to a dead leader.
        put(c, b"first")
        remove(a, c)
        old.lead(c.name)
        remove(b, c)
        put(c, b"last")
        b.stop()
        c.stop()
        with new_chart(program, [a, b, c], tmp_path) as pods:
            before = files(pods[0].data + "/member", pods[1].data + "/member")
            launch(*pods)
            all_serve(pods[2:], {b"first", b"last"})
            for pod in pods[:2]:
                waits(pod, "rusdctl set-aside")
            same_files(before, pods[0].data + "/member", pods[1].data + "/member")
            for pod in pods[:2]:
                kill(pod, number=signal.SIGTERM)
                content.told(ctl, "set-aside", "--data-dir", pod.data)
                launch(pod)
            words = pods[2].argv()
            content.told(ctl, "--endpoints", pods[2].endpoint, "member", "declare", words[words.index("--initial-cluster") + 1])
            all_serve(pods, {b"first", b"last"})


@pytest.mark.parametrize("newer", ["index", "term"])
def test_removed_members_with_newer_data(program, etcd, tmp_path, newer):
    """One member was forced to be a cluster of its own, and the other two have continued."""
    with Cluster(etcd, 3, election_ms=ELECTION_MS) as old:
        a, b, c = old.members.values()
        old.start()
        put(a, b"first")
        a.stop()
        put(b, *(b"k%d" % i for i in range(30)))
        if newer == "term":
            for m in b, c, b, c:
                old.lead(m.name)
            put(b, b"later")
        b.stop()
        c.stop()
        a.flags += ["--force-new-cluster"]
        a.start()
        put(a, *[b"forced"] * (60 if newer == "term" else 1))
        a.stop()
        with new_chart(program, [a, b, c], tmp_path) as pods:
            launch(*pods)
            waits(pods[0], "has newer data")


# The mounts exist only in the namespace of the server.
ENTER = """root=$1 build=$2; shift 2
for path in /usr /bin /lib /lib64 /etc /proc /dev "$build"; do
    [ ! -e "$path" ] || { mkdir -p "$root$path" && mount --rbind "$path" "$root$path"; } || exit
done
exec chroot "$root" "$@"
"""


class Container(Node):
    """Has no --data-dir, like the image's command, and a root directory of its own."""

    def argv(self):
        words = super().argv()
        return ["unshare", "--mount", "sh", "-c", ENTER, "-", self.directory, os.path.dirname(self.program), self.program, *words[3:]]


def test_compose_with_only_the_image_changed(program, etcd, ctl):
    if subprocess.run(["unshare", "--mount", "true"]).returncode != 0:
        pytest.skip("no mount namespace can be created here")
    compose = {"ETCD_ROOT_PASSWORD": "secret"}
    advised = compose | {"RUSD_DATA_DIR": "/bitnami/etcd/data", "RUSD_TAKE_OVER_ETCD": "true"}
    with Container(program, environment=compose, start=False) as node:
        volume = node.directory + "/bitnami/etcd"
        os.makedirs(volume)
        fails(node, "RUSD_DATA_DIR=/bitnami/etcd/data and RUSD_TAKE_OVER_ETCD=true")
        with Node(etcd, ["--bcrypt-cost=4"], directory=volume) as old:
            put(old, b"kept")
            for command in ("user add root:secret", "user grant-role root root", "auth enable"):
                content.told(ctl, "--endpoints", old.endpoint, *command.split())
            old.stop()
        for name in ("data/member_id", "data/new_member_envs", "member_removal.log"):
            open(os.path.join(volume, name), "w").close()
        content.told("chown", "-R", "1001:0", volume)
        before = files(volume)
        for environment, text in (({}, "would start empty"), ({"ETCD_DATA_DIR": "/etcd-data"}, "would start empty"),
                                  ({"RUSD_DATA_DIR": "/bitnami/etcd"}, "would start empty"), ({"RUSD_TAKE_OVER_ETCD": "true"}, "would start empty"),
                                  ({"ETCD_DATA_DIR": "/bitnami/etcd/data"}, "this is an etcd data directory"),
                                  (advised | {"ETCD_CFG_CLIENT_CERT_AUTH": "true"}, "only Bitnami's etcd image reads")):
            node.environment = compose | environment
            fails(node, text)
        os.makedirs(node.directory + "/opt/bitnami/etcd/conf")
        with open(node.directory + "/opt/bitnami/etcd/conf/etcd.yaml", "w") as file:
            file.write("name: default\n")
        node.environment = advised
        fails(node, "ETCD_CONFIG_FILE=")
        node.environment = advised | {"ETCD_CONFIG_FILE": "/opt/bitnami/etcd/conf/etcd.yaml"}
        fails(node, "would start empty")
        shutil.rmtree(node.directory + "/opt/bitnami")
        same_files(before, volume)

        node.environment = advised
        for _ in range(2):
            node.start()
            get = (ctl, "--endpoints", node.endpoint, "get", "kept")
            check("kept" in content.told(*get, "--user", "root:secret"), "the key is kept")
            check("user name is empty" in content.run(*get).stderr, "the store still needs a login")
            node.stop()
        node.environment = {"RUSD_DATA_DIR": "/elsewhere"}
        node.start()
