"""A root password: --root-password-file and ETCD_ROOT_PASSWORD.

test/cluster/rootpassword.py
"""
from __future__ import annotations

import base64
import contextlib
import json
import os
import shutil
import signal
import subprocess
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from autocluster import page
from cluster import Cluster
from commands import check_config
from node import PATIENCE, SLOW_DISK, Client, Node, Tls, change_members, check, children_of, error_of, wait_until
from paste import logged, obey
from standbys import Tools, begins
from upgrades import LAST, released, restart

pytestmark = pytest.mark.slow

FLAGS = ["--bcrypt-cost=4", "--wal-segment-size=8388608"]
PASSWORD = "correct horse #battery"
SET = {"ETCD_ROOT_PASSWORD": PASSWORD}
ONLY_NEW = "--auto-enable-auth=false"
EMPTY_HASH = b"$2a$06$DCq7YPn5Rq63x1Lad4cll.TV4S6ytwfsfvkgY8jIucDrjc8deX1s."    # bcrypt of ""
NO_USER = ("INVALID_ARGUMENT", "etcdserver: user name is empty")
WARNING = "authentication is off, and any client has full access"
CONDITION = 'rusd_condition{condition="auth-disabled"}'
MISMATCH = 'rusd_condition{condition="root-password-mismatch"}'
RECORD = "root-password-hash"
ACTIVATE, DEACTIVATE, NOSPACE = 1, 2, 1


def connect(node: Node) -> contextlib.closing[Client]:
    return contextlib.closing(Client(node.endpoint))


def auth(client: Client, method: str, **fields: Any) -> Any:
    return client.call("Auth/" + method, client.message("Auth%sRequest" % method.removeprefix("Auth"), **fields))


def accepts(node: Node, password: str) -> bool:
    with connect(node) as client:
        error = error_of(client.log_in, "root", password)
        check(error is None or "authentication failed" in error[1], "a login fails with %s" % (error,))
        return error is None and auth(client, "UserList").users == ["root"]


def check_closed(node: Node) -> None:
    with connect(node) as client:
        error = error_of(client.put, b"anonymous", b"")
    check(error == NO_USER, "an anonymous put: %s" % (error,))
    check(node.metrics().get(CONDITION, 0) == 0, "a condition is raised")


def wait_closed(node: Node) -> None:
    with connect(node) as client:
        wait_until(lambda: auth(client, "AuthStatus").enabled and node.metrics().get(CONDITION, 0) == 0, "authentication is on")
    check_closed(node)


def check_open_with_warning(node: Node) -> None:
    node.tells(WARNING, "there is no warning")
    with connect(node) as client:
        check(not auth(client, "AuthStatus").enabled, "authentication is on")
        errors = client.status().errors
    check(any("authentication is off" in error for error in errors), "the status has %s" % errors)
    check(node.metrics()[CONDITION] == 1 and node.healthy(), "no condition, or not healthy")


def write_file(node: Node, content: bytes) -> str:
    path = os.path.join(node.directory, "password")
    with open(path, "wb") as file:
        file.write(content)
    return path


def processes_with(node: Node, text: str) -> list[int]:
    """Searches the private memory of all processes, which includes their titles and environments."""
    found = []
    for pid in [node.pid] + children_of(node.pid):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), open("/proc/%d/maps" % pid) as maps, open("/proc/%d/mem" % pid, "rb", 0) as memory:
            for line in maps.readlines():
                span, mode = line.split()[:2]
                begin, end = (int(address, 16) for address in span.split("-"))
                if mode == "rw-p" and end - begin <= 16 << 20:
                    with contextlib.suppress(OSError):
                        if text.encode() in os.pread(memory.fileno(), end - begin, begin):
                            found.append(pid)
    return found


def copies(node: Node) -> Counter[str]:
    found: Counter[str] = Counter()
    for pid in [node.pid] + children_of(node.pid):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            found.update(path.read_text() for path in Path("/proc/%d/fd" % pid).iterdir() if "memfd:rusd-root" in os.readlink(path))
    return found


def test_leaves_no_trace(program: str) -> None:
    """The password is in no process and no server log [auth-6]."""
    if os.geteuid() != 0:
        pytest.skip("needs root to read the memory of the processes")
    # The sanitizers' runtime keeps its own copy of the initial environment.
    for from_file in (True,) if "ASAN_OPTIONS" in os.environ else (False, True):
        with Node(program, FLAGS + ["--log-level=debug"], {"CONTROL": "must be found"}, start=False) as node:
            node.environment |= {"ETCD_ROOT_PASSWORD_FILE": write_file(node, PASSWORD.encode())} if from_file else SET
            node.start()
            check_closed(node)
            check(processes_with(node, "must be found"), "the search does not work")
            for part in (PASSWORD[:10], PASSWORD[-10:]):
                check(not processes_with(node, part), "the password is in memory")
                check(not node.logged(part), "the password is in the server log")
            check(not node.logged("unrecognized environment variable"), "the variable is reported as unknown")
            check(accepts(node, PASSWORD), "the password does not work")
            wait_until(lambda: copies(node) == {"": 2}, "only the postmaster and the collector have the copy, and it is empty")


@pytest.mark.smoke
def test_stays_set(program: str) -> None:
    """The setting undoes neither a new password nor auth disable.

    No key is ever written, so only the state of authentication shows that the cluster is not new.
    """
    longest = "ü" * 36
    with Node(program, FLAGS, start=False) as node:
        node.flags.append("--root-password-file=" + write_file(node, longest.encode() + b"\r\n"))
        node.start()
        check_closed(node)
        for path in ("/health", "/livez", "/readyz"):
            check(node.get(path)[0] == 200, path + " fails")
        with connect(node) as client:
            client.log_in("root", longest)
            check(auth(client, "RoleList").roles == ["root"], "there is no role root")
            auth(client, "UserChangePassword", name="root", password="changed")
        node.stop(signal.SIGKILL)
        node.start()
        check(accepts(node, "changed") and not accepts(node, longest), "a restart undoes the change of the password")
        with connect(node) as client:
            client.log_in("root", "changed")
            auth(client, "AuthDisable")
        check_open_with_warning(node)
        node.stop()
        node.start()
        check_open_with_warning(node)


@pytest.mark.parametrize("flags", [[], [ONLY_NEW]], ids=["default", "only-new"])
def test_resumes(program: str, flags: list[str]) -> None:
    """A client creates the states that a crash between two entries leaves."""
    steps = [("UserAdd", {"name": "root", "password": "first"}), ("RoleAdd", {"name": "root"}), ("UserGrantRole", {"user": "root", "role": "root"})]
    for count in range(len(steps) + 1):
        with Node(program, FLAGS + flags) as node:
            with connect(node) as client:
                for method, fields in steps[:count]:
                    auth(client, method, **fields)
            node.stop(signal.SIGKILL)
            node.environment = SET
            node.start()
            check_closed(node)
            check(accepts(node, "first" if count and flags else PASSWORD), "wrong password after %d steps" % count)


def test_existing_data(program: str, ctl: str) -> None:
    """Restored data is closed.  With --auto-enable-auth=false, existing data stays open with a warning."""
    with Node(program, FLAGS + [ONLY_NEW]) as node, Node(program, FLAGS, SET, start=False) as restored:
        with connect(node) as client:
            client.put(b"key", b"value")
        snapshot, peer = os.path.join(node.directory, "snapshot"), "http://127.0.0.1:%d" % restored.peer
        for words in (["--endpoints", node.endpoint, "snapshot", "save", snapshot],
                      ["snapshot", "restore", snapshot, "--data-dir", restored.data, "--initial-cluster", "default=" + peer, "--initial-advertise-peer-urls", peer]):
            subprocess.run([ctl, *words], check=True, capture_output=True)
        assert "lock out anonymous clients" in check_config(restored.argv(), **SET).stderr
        restored.start()
        check_closed(restored)
        assert accepts(restored, PASSWORD)
        node.stop()
        node.environment = SET
        node.start()
        check_open_with_warning(node)
        obey(ctl, logged(node, "add-command"), node.directory, typed="manual\nmanual\n")
        obey(ctl, logged(node, "enable-command"), node.directory)
        check(accepts(node, "manual"), "root cannot log in")
        wait_until(lambda: node.metrics().get(CONDITION, 0) == 0, "the condition is cleared")


@pytest.mark.parametrize("root", [{"password": "stranger"}, {"options": {"no_password": True}}], ids=["password", "certificate"])
def test_auto_enable(program: str, root: dict[str, Any]) -> None:
    """The password closes existing data, whoever has created root and how, but respects auth disable."""
    with Node(program, FLAGS) as node:
        with connect(node) as client:
            client.put(b"key", b"value")
            auth(client, "UserAdd", name="root", **root)
            client.call("Maintenance/Alarm", client.message("AlarmRequest", action=ACTIVATE, alarm=NOSPACE, memberID=1))
        node.stop()
        node.environment = SET
        node.start()
        check(accepts(node, PASSWORD) and not accepts(node, "stranger"), "the configured password does not apply")
        with connect(node) as client:
            client.log_in("root", PASSWORD)
            client.call("Maintenance/Alarm", client.message("AlarmRequest", action=DEACTIVATE, alarm=NOSPACE, memberID=1))
            check_closed(node)
            auth(client, "AuthDisable")
        node.stop()
        node.start()
        check_open_with_warning(node)


@pytest.mark.parametrize("writer", ["this", "previous"])
def test_restores_respect_auth_disable(program: str, ctl: str, writer: str) -> None:
    """The second snapshot comes from a store that has only inherited the choice."""
    with Node(program if writer == "this" else released(LAST), FLAGS, SET) as node:
        with connect(node) as client:
            client.log_in("root", PASSWORD)
            auth(client, "AuthDisable")
        snapshot, peer = os.path.join(node.directory, "snapshot"), "http://127.0.0.1:%d" % node.peer
        node.program = program
        for _ in range(2):
            subprocess.run([ctl, "--endpoints", node.endpoint, "snapshot", "save", snapshot], check=True, capture_output=True)
            node.stop()
            shutil.rmtree(node.data)
            subprocess.run([ctl, "snapshot", "restore", snapshot, "--data-dir", node.data, "--initial-cluster", "default=" + peer,
                            "--initial-advertise-peer-urls", peer], check=True, capture_output=True)
            node.start()
            check_open_with_warning(node)


def test_check_config(program):
    """It warns only where the default may close existing data."""
    with Node(program, FLAGS, start=False) as node:
        def warns(*flags, **variables):
            done = check_config(node.argv() + list(flags), **variables)
            assert done.returncode == 0, done.stderr
            return "lock out anonymous clients" in done.stderr

        assert not warns(**SET) and warns("--initial-cluster-state=existing", **SET)
        node.start()
        assert warns(**SET) and not warns() and not warns(ONLY_NEW, **SET) and not warns("--auto-enable-auth", **SET)


@pytest.mark.parametrize("flags", [[], ["--auto-enable-auth"], [ONLY_NEW]], ids=["default", "explicit", "only-new"])
def test_rolling_upgrade(program, flags):
    """One upgraded member with a root password closes the cluster, also on a member of the previous release."""
    with Cluster(released(LAST), 2, flags=FLAGS) as cluster:
        cluster.start()
        cluster.all_write(b"key")
        members = _, second = list(cluster.members.values())
        second.environment = SET
        second.flags += flags
        restart(cluster, second, program)
        if flags == [ONLY_NEW]:
            check_open_with_warning(second)
            assert second.logged(ONLY_NEW)
            cluster.all_write(b"upgraded")
            return
        for member in members:
            wait_closed(member)
            assert accepts(member, PASSWORD)


def test_promoted_standby(program, ctl):
    """The copy of an open cluster is closed at its promotion, and not at some later restart."""
    tools = Tools(program, ctl, program)
    with Node(program, FLAGS) as source, Node(program, FLAGS) as standby:
        with connect(source) as client:
            client.put(b"key", b"value")
        with tools.follow([source], [standby]) as command:
            begins(command)
        standby.stop()
        standby.environment = SET
        standby.launch()
        standby.tells("until it is promoted", "it does not say why it is open")
        tools.switch([source], [standby])
        wait_closed(standby)
        assert accepts(standby, PASSWORD)


def test_file_differs(program: str) -> None:
    """A change on only one side is reported, and changes no password.  Nor does a restart without a record."""
    def reports(expected: int) -> None:
        wait_until(lambda: node.metrics().get(MISMATCH, 0) == expected, "the condition is %d" % expected)

    def change(old: str, new: str) -> None:
        with connect(node) as client:
            client.log_in("root", old)
            auth(client, "UserChangePassword", name="root", password=new)

    with Node(program, FLAGS, start=False) as node:
        node.flags += ["--root-password-file=" + write_file(node, b"first\n")]
        node.start()
        check_closed(node)
        write_file(node, b"hunter2\n")
        reports(1)
        node.tells("does not hold root's password", "there is no warning")
        node.stop()
        Path(node.stored, RECORD).unlink(missing_ok=True)
        node.start()
        reports(1)
        check(node.healthy() and not accepts(node, "hunter2") and not node.logged("hunter2"), "the file has another effect")
        table = subprocess.check_output([program + "ctl", "--endpoints=127.0.0.1:%d" % node.client, "--user=root:first", "--dial-timeout=%ds" % PATIENCE,
                                         "--command-timeout=%ds" % PATIENCE, "endpoint", "status", "-w", "table"], text=True)
        check(" ok " in table and "does not hold the password" in table, table)
        obey(program + "ctl", logged(node, "passwd-command"), node.directory, typed="hunter2\nhunter2\n", ETCDCTL_USER="root:first")
        reports(0)
        change("hunter2", "third")
        reports(1)
        write_file(node, b"third")
        reports(0)
        path = write_file(node, b"")
        reports(1)
        os.remove(path)
        reports(0)


@pytest.mark.parametrize("in_file", [True, False], ids=["file", "variable"])
def test_changed_at_a_restart(program: str, in_file: bool) -> None:
    """It replaces only the member's own previous password [auth-9]."""
    def configure(member: Node, password: str) -> None:
        member.environment = {"ETCD_ROOT_PASSWORD_FILE": write_file(member, password.encode())} if in_file else {"ETCD_ROOT_PASSWORD": password}

    def record(member: Node) -> bytes:
        path = Path(member.stored, RECORD)
        return path.read_bytes() if path.exists() else b""

    def restart_with(member: Node, password: str, valid: str) -> None:
        member.stop(signal.SIGKILL)
        configure(member, password)
        cluster.start([member])
        assert [other for other in ("leaked", "new", "manual", "last") if accepts(member, other)] == [valid]
        if password != valid:
            wait_until(lambda: member.metrics().get(MISMATCH) == 1, "the mismatch is reported")

    with Cluster(program, 3, flags=FLAGS) as cluster:
        first, second, third = members = list(cluster.members.values())
        for member in members:
            configure(member, "leaked")
        cluster.start()
        wait_until(lambda: all(map(record, members)), "all have seen the match")
        leaked = record(first)
        restart_with(second, "new", valid="new")
        assert not second.logged("does not hold root's password")
        restart_with(first, "leaked", valid="new")
        restart_with(third, "last", valid="new")
        restart_with(first, "new", valid="new")
        wait_until(lambda: record(first) == record(second) != leaked, "both have recorded the new hash")
        with connect(first) as client:
            client.log_in("root", "new")
            auth(client, "UserChangePassword", name="root", password="manual")
        restart_with(first, "new", valid="manual")
        restart_with(second, "last", valid="manual")
        restart_with(third, "manual", valid="manual")
        wait_until(lambda: len(record(third)) == len(leaked) and record(third) != leaked, "it has recorded the manual change")
        restart_with(third, "last", valid="last")


def test_changed_before_the_upgrade_is_finished(program: str) -> None:
    """The previous release would apply the entry unconditionally."""
    with Node(released(LAST), FLAGS, SET) as node:
        node.program = program
        for password in (PASSWORD, "changed"):
            node.stop()
            node.environment = {"ETCD_ROOT_PASSWORD": password}
            node.start()
        wait_until(lambda: node.metrics().get(MISMATCH) == 1, "the mismatch is reported")
        assert accepts(node, PASSWORD) and not Path(node.stored, RECORD).exists()


def test_forced_and_joined(program: str) -> None:
    """Neither a member that joins an open cluster nor a forced one hides that its password is unused."""
    with Cluster(program, 2, flags=FLAGS + [ONLY_NEW]) as cluster:
        first, joiner = cluster.members.values()
        first.everybody = {first.name: first.routed}
        cluster.start([first])
        with connect(first) as client:
            client.put(b"key", b"value")
            change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["http://127.0.0.1:%d" % joiner.routed], isLearner=True))
        joiner.flags += ["--initial-cluster-state=existing", "--learner-serves"]
        joiner.environment = first.environment = SET
        cluster.start([joiner])
        check(joiner.metrics()[CONDITION] == 1, "the joining member has no condition")
        joiner.stop()
        first.stop()
        first.flags.append("--force-new-cluster")
        first.start()
        check_open_with_warning(first)
        first.stop()
        first.flags.remove(ONLY_NEW)
        first.start()
        check_closed(first)


def test_with_configuration_file(program: str) -> None:
    """The password file also applies with --config-file [utils-7]."""
    for as_flag in (True, False):
        with Node(program, start=False) as node:
            path, password = os.path.join(node.directory, "config.json"), write_file(node, PASSWORD.encode())
            client, peer = "http://" + node.endpoint, "http://127.0.0.1:%d" % node.peer
            with open(path, "w") as file:
                json.dump({"data-dir": node.data, "listen-client-urls": client, "listen-peer-urls": peer, "initial-advertise-peer-urls": peer, "bcrypt-cost": 4}, file)
            argv = [program, "--config-file", path] + (["--root-password-file", password] if as_flag else [])
            node.argv = lambda argv=argv: argv
            node.environment = {} if as_flag else {"ETCD_ROOT_PASSWORD_FILE": password}
            node.start()
            check_closed(node)
            check(accepts(node, PASSWORD), "the password does not work")


def test_empty_password(program, ctl, authority):
    """It never logs in, even if its hash is stored [auth-8].  A certificate still does."""
    cert, key = authority.issue("server", ip="127.0.0.1")
    flags = FLAGS + ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--client-cert-auth"]
    with Node(program, flags, SET, tls=Tls(authority.cert, *authority.issue("root"))) as node:
        def run(user, *words):
            files = authority.issue(user)
            return subprocess.run([ctl, "--endpoints=https://" + node.endpoint, "--cacert", authority.cert, "--cert", files[0], "--key", files[1],
                                   "--dial-timeout=%ds" % PATIENCE, "--command-timeout=%ds" % PATIENCE, *words], input="", capture_output=True, text=True)

        assert run("root", "user", "add", "added", "--interactive=false").returncode == 0
        assert "will need a client certificate" in run("root", "user", "add", "root:").stderr
        assert "empty password" in run("root", "user", "passwd", "root", "--interactive=false").stderr
        with contextlib.closing(Client(node.endpoint, tls=node.tls)) as client:
            auth(client, "UserAdd", name="stored", hashedPassword=base64.b64encode(EMPTY_HASH).decode())
            assert error_of(lambda: auth(client, "UserChangePassword", name="root")) == ("INVALID_ARGUMENT", "rusd: the new password is empty, and could never log in")
            auth(client, "UserAdd", name="none", options={"no_password": True})
            revision = auth(client, "AuthStatus").authRevision
            for user in ("stored", "added", "none"):
                auth(client, "UserChangePassword", name=user)
                assert error_of(auth, client, "UserChangePassword", name=user, hashedPassword="aGFzaA==")[0] == "INVALID_ARGUMENT"
            assert auth(client, "AuthStatus").authRevision == revision
            for user in ("stored", "added"):
                assert "authentication failed" in error_of(client.log_in, user, "")[1]
                assert run(user, "user", "get", user).returncode == 0
                auth(client, "UserChangePassword", name=user, password="set")
                assert run(user, "--user=%s:set" % user, "user", "get", user).returncode == 0
            client.log_in("root", PASSWORD)


@pytest.mark.parametrize("tokens", ["simple", "jwt"])
def test_same_password(program, tmp_path, tokens):
    """It ends no token or watch, even after a change of --bcrypt-cost, and only an administrator gets it compared."""
    (tmp_path / "key").write_text("k" * 64)
    longest = "p" * 72
    with Node(program, FLAGS + ["--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key=%s/key" % tmp_path] * (tokens == "jwt"), SET) as node:
        with connect(node) as root:
            root.log_in("root", PASSWORD)
            auth(root, "UserAdd", name="ann", password=longest)
            auth(root, "RoleAdd", name="reader")
            auth(root, "RoleGrantPermission", name="reader", perm={"key": b"key"})
            auth(root, "UserGrantRole", user="ann", role="reader")
        node.stop()
        node.flags = [flag.replace("cost=4", "cost=5") for flag in node.flags]
        node.start()
        with connect(node) as root, connect(node) as ann:
            root.log_in("root", PASSWORD)
            ann.log_in("ann", longest)
            send, responses = ann.duplex("Watch/Watch")
            send(ann.message("WatchRequest", create_request={"key": b"key"}))
            assert next(responses).created
            revision = auth(root, "AuthStatus").authRevision
            for password in (longest, "wrong", ""):
                assert error_of(auth, ann, "UserChangePassword", name="ann", password=password)[0] == "PERMISSION_DENIED"
            assert "exceeds 72 bytes" in error_of(auth, root, "UserChangePassword", name="ann", password=longest + "p")[1]
            for name, password in (("ann", longest), ("root", PASSWORD)):
                assert auth(root, "UserChangePassword", name=name, password=password).header.revision == 1
            assert auth(root, "AuthStatus").authRevision == revision
            root.put(b"key", b"")
            assert next(responses).events and ann.range(b"key").count == 1
            auth(root, "UserChangePassword", name="ann", password=longest[:-1])
            assert error_of(next, responses)[0] == "UNAVAILABLE" and error_of(ann.range, b"key")[0] == "UNAUTHENTICATED"
            send(None)


def test_stray_space(program):
    """The space is reported, and remains part of the password."""
    with Node(program, FLAGS, start=False) as node:
        node.environment = {"ETCD_ROOT_PASSWORD_FILE": write_file(node, b"hunter2 \n")}
        node.start()
        assert node.logged("begins or ends with a space") and not node.logged("hunter2")
        assert accepts(node, "hunter2 ") and not accepts(node, "hunter2")


def test_bad_settings(program: str) -> None:
    """They prevent the start."""
    with Node(program, FLAGS, start=False) as node:
        def refused(environment: dict[str, str], reason: str) -> None:
            run = subprocess.run(node.argv(), env=os.environ | environment, capture_output=True, text=True, timeout=PATIENCE)
            check(run.returncode == 1 and reason in run.stderr and "hunter" not in run.stderr, "expected %r: %s" % (reason, run))
            check(not os.path.exists(node.data), "the data directory was created")

        for content, reason in [(b"", "is empty"), (b"\r\n", "is empty"), (b"hunter".ljust(73, b"2") + b"\n", "longer than 72 bytes"),
                                (b"hunter2" + b"\n" * 300 + b"more", "longer than 72 bytes"), (b"hunter2\nhunter3\n", "more than one line"),
                                ("hunter2".encode("utf-16"), "NUL byte"), ("hunter2".encode("utf-8-sig"), "byte order mark")]:
            refused({"RUSD_ROOT_PASSWORD_FILE": write_file(node, content)}, reason)
        refused({"ETCD_ROOT_PASSWORD_FILE": os.path.join(node.directory, "missing")}, "No such file or directory")
        refused({"ETCD_ROOT_PASSWORD_FILE": node.directory}, "Is a directory")
        refused({"ETCD_ROOT_PASSWORD": ""}, "is empty")
        refused({"ETCD_AUTO_ENABLE_AUTH": "true"}, "there is none")
        refused({"ETCD_ROOT_PASSWORD_FILE": ""}, "the path is empty")
        refused({"ETCD_CONFIG_FILE": write_file(node, b"data-dir: %s\nroot-password-file:\n" % node.data.encode())}, "the path is empty")
        refused({"RUSD_ROOT_PASSWORD": "hunter2" * 100}, "longer than 72 bytes")
        refused({"ETCD_ROOT_PASSWORD": "hunter2", "ETCD_ROOT_PASSWORD_FILE": write_file(node, b"hunter2")}, "use only one")
        refused({"ETCD_ROOT_PASSWORD_FLIE": "hunter2"}, "did you mean ETCD_ROOT_PASSWORD_FILE")
        node.environment = {"ETCD_ROOT_PASSWORD": "", "ALLOW_NONE_AUTHENTICATION": "yes"}
        node.start()
        with connect(node) as client:
            client.put(b"key", b"value")
        check(not node.logged(WARNING), "it warns without a password")


def test_members_disagree(program: str) -> None:
    """No client is served early, and one password wins [consensus-21].

    A request waits at the first member, and the second one crashes during its start.
    """
    with Cluster(program, 3, flags=FLAGS) as cluster:
        first, second, late = members = list(cluster.members.values())
        probes = Node(program, directory=cluster.directory, start=False)
        first.flags.append("--listen-metrics-urls=http://" + probes.endpoint)
        for member in members:
            member.environment = {"ETCD_ROOT_PASSWORD": member.name + "\n"}
        first.launch()
        wait_until(lambda: page(probes, "/livez")[0] == 200, "the first member is live")
        check(probes.get("/readyz")[0] == 503, "it is ready without a majority")
        with connect(first) as client:
            # gRPC abandons a connection attempt after 20 s, and the other members may need longer to start.
            early = client.unary("KV/Put").future(client.message("PutRequest", key=b"early"), timeout=SLOW_DISK, wait_for_ready=True)
            second.launch()
            second.tells("starting a new cluster", "the second member starts")
            second.stop(signal.SIGKILL)
            cluster.start([second])
            error = error_of(early.result)
        cluster.start([late])
        check(error == NO_USER, "the first request: %s" % (error,))
        for member in members:
            check_closed(member)
        valid = [[other.name for other in members if accepts(member, other.name)] for member in members]
        check(len(valid[0]) == 1 and valid == valid[:1] * 3, "valid passwords: %s" % valid)


def test_only_a_follower(program: str) -> None:
    """The leader has no password.  Later, a member with another one joins."""
    with Cluster(program, 3, flags=FLAGS) as cluster:
        leader, follower, joiner = cluster.members.values()
        leader.everybody = follower.everybody = {member.name: member.routed for member in (leader, follower)}
        follower.flags += ["--election-timeout=50000", "--initial-election-tick-advance=false"]
        follower.environment = SET
        cluster.start([leader, follower])
        check_closed(follower)
        with connect(leader) as client:
            wait_until(lambda: auth(client, "AuthStatus").enabled, "the leader has applied the entries")
            client.log_in("root", PASSWORD)
            change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["http://127.0.0.1:%d" % joiner.routed], isLearner=True))
        joiner.flags += ["--initial-cluster-state=existing", "--learner-serves"]
        joiner.environment = {"ETCD_ROOT_PASSWORD": "another"}
        cluster.start([joiner])
        check(accepts(leader, PASSWORD) and not accepts(joiner, "another"), "a joining member changes the password")


def test_automatic_membership(program: str) -> None:
    """A changed password survives the loss of the seed's volume.  The flag lets the empty machine in."""
    with Cluster(program, 3, flags=FLAGS + ["--initial-cluster-state=auto", "--peer-client-cert-auth=false"]) as cluster:
        seed = cluster.members["m0"]
        for member in cluster.members.values():
            member.environment = SET
        cluster.start()
        for member in cluster.members.values():
            check_closed(member)
        with connect(seed) as client:
            client.log_in("root", PASSWORD)
            auth(client, "UserChangePassword", name="root", password="changed")
        seed.stop(signal.SIGKILL)
        shutil.rmtree(seed.data)
        seed.start()
        check_closed(seed)
        check(accepts(seed, "changed") and not accepts(seed, PASSWORD), "the rejoined member resets the password")
