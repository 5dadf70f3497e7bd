"""Changes rights while clients read, write and watch through all members, and while leaders change.  No answer may follow from old rights.

test/cluster/rights.py
"""
from __future__ import annotations

import collections
import random
import signal
import threading
import time
from typing import Any, List

import pytest

from cluster import ELECTION_MS, Cluster, Member
from grants import READ, WRITE, Asked, State, planted, wrong
from node import PATIENCE, Client, check, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.busy, pytest.mark.pooled]

SECONDS = 20
SLOW = 2 * PATIENCE             # seconds more, at most, until enough is done
USERS = ["ann", "bob"]
ROLES = ["one", "two", "three"]
PLACES = 4
CLIENTS = 3                     # for each user
TYPES = {READ: 0, WRITE: 1, READ | WRITE: 2}
DENIED = "etcdserver: permission denied"
# What a change is told that is asked for once more because its first answer was lost.  The last one: authentication is on.
HAPPENED = ["etcdserver: " + text for text in ("permission is not granted to the role", "role is not granted to the user", "user name already exists",
                                               "role name already exists", "user name is empty")]


def begin_of(place: int) -> bytes:
    return b"%d/" % place


def end_of(place: int) -> bytes:
    return b"%d0" % place


def again(client: Client, method: str, request: Any) -> None:
    """Repeats a change until it has certainly happened.  Each of these changes may be asked for twice."""
    import grpc

    def done() -> bool:
        try:
            client.call(method, request, 5)
            return True
        except grpc.RpcError as error:
            return error.details() in HAPPENED
    wait_until(done, "%s happens" % method, every=0.05)


class Run:
    def __init__(self, cluster: Cluster, seconds: float, seed: int) -> None:
        self.cluster, self.seconds, self.chooser = cluster, seconds, random.Random(seed)
        self.stopped, self.crashed = threading.Event(), []                  # type: threading.Event, List[str]
        self.asked: List[Asked] = []
        self.errors: collections.Counter[str] = collections.Counter()
        self.states = [State(0.0, 0.0, {role: {} for role in ROLES}, {user: frozenset() for user in USERS})]

    def endpoint(self, chooser: random.Random) -> str:
        return chooser.choice(list(self.cluster.members.values())).endpoint

    def found(self) -> None:
        """Makes users and roles, and turns authentication on."""
        client = Client(self.endpoint(self.chooser))
        message = client.message
        for user in ["root"] + USERS:
            again(client, "Auth/UserAdd", message("AuthUserAddRequest", name=user, password="secret of " + user))
        for role in ROLES:
            again(client, "Auth/RoleAdd", message("AuthRoleAddRequest", name=role))
        again(client, "Auth/UserGrantRole", message("AuthUserGrantRoleRequest", user="root", role="root"))
        again(client, "Auth/AuthEnable", message("AuthEnableRequest"))
        client.close()

    def logged_in(self, user: str, chooser: random.Random) -> Client:
        client = Client(self.endpoint(chooser))
        client.log_in(user, "secret of " + user)
        return client

    # ---- the administrator ----

    def change(self, client: Client) -> None:
        """Makes one change of rights, and returns the state after it."""
        message, now = client.message, self.states[-1]
        roles = {role: dict(places) for role, places in now.roles.items()}
        users = dict(now.users)
        user, role, place = self.chooser.choice(USERS), self.chooser.choice(ROLES), self.chooser.randrange(PLACES)
        begun = time.monotonic()
        if self.chooser.random() < 0.4:
            method = "Auth/UserRevokeRole" if role in users[user] else "Auth/UserGrantRole"
            request = message("AuthUserRevokeRoleRequest", name=user, role=role) if role in users[user] else message("AuthUserGrantRoleRequest", user=user, role=role)
            users[user] = users[user] ^ {role}
        elif place in roles[role] and self.chooser.random() < 0.5:
            method, request = "Auth/RoleRevokePermission", message("AuthRoleRevokePermissionRequest", role=role, key=begin_of(place), range_end=end_of(place))
            del roles[role][place]
        else:
            roles[role][place] = self.chooser.choice([READ, WRITE, READ | WRITE])
            kind = client.vectors.TYPES["authpb.Permission"](permType=TYPES[roles[role][place]], key=begin_of(place), range_end=end_of(place))
            method, request = "Auth/RoleGrantPermission", message("AuthRoleGrantPermissionRequest", name=role, perm=kind)
        again(client, method, request)
        self.states.append(State(begun, time.monotonic(), roles, users))

    def is_enough(self) -> bool:
        return len(self.states) > 2 * self.seconds and len(self.asked) > 20 * self.seconds

    def administer(self) -> None:
        import grpc
        end, client = time.monotonic() + self.seconds, None
        while time.monotonic() < end or (time.monotonic() < end + SLOW and not self.is_enough()):
            try:
                if client is None or self.chooser.random() < 0.05:
                    client = self.logged_in("root", self.chooser)
                self.change(client)
            except grpc.RpcError:
                client = None
            self.stopped.wait(self.chooser.random() * 0.03)
            if self.chooser.random() < 0.02:
                self.delay()
            if self.chooser.random() < 0.01:
                self.disturb()

    def leaders(self) -> List[Member]:
        """Finds the leaders by the metrics, which need no rights."""
        return [m for m in self.cluster.members.values() if m.process.poll() is None and m.metrics()["etcd_server_is_leader"] == 1]

    def delay(self) -> None:
        """One member hears late of changes, and answers all the time."""
        late = self.chooser.choice(list(self.cluster.members))
        for here in self.cluster.members:
            for there in self.cluster.members:
                if here != there:
                    self.cluster.router.rule(here, there, **({"delay": self.chooser.uniform(0.02, 0.08)} if there == late else {}))

    def disturb(self) -> None:
        """Kills the leader and starts it again."""
        victim = wait_until(self.leaders, "somebody leads", every=0.05)[0]
        victim.stop(signal.SIGKILL)
        wait_until(self.leaders, "another leads", every=0.05)
        self.cluster.start([victim])

    # ---- clients ----

    def ask(self, client: Client, user: str, chooser: random.Random) -> None:
        import grpc
        message, place = client.message, chooser.randrange(PLACES)
        key, kind = begin_of(place) + b"%d" % chooser.randrange(10), chooser.randrange(5)
        begun, refused = time.monotonic(), False
        needs = [READ, WRITE, WRITE, READ | WRITE, READ][kind]
        try:
            if kind == 0:
                client.call("KV/Range", message("RangeRequest", key=begin_of(place), range_end=end_of(place)), 5)
            elif kind == 1:
                client.call("KV/Put", message("PutRequest", key=key, value=b"v"), 5)
            elif kind == 2:
                client.call("KV/DeleteRange", message("DeleteRangeRequest", key=key), 5)
            elif kind == 3:
                compare = message("Compare", key=key, target=0, result=1, version=0)
                put = message("RequestOp", request_put=message("PutRequest", key=key, value=b"t"))
                client.call("KV/Txn", message("TxnRequest", compare=[compare], success=[put]), 5)
            else:
                refused = self.watch_is_refused(client, key)
        except grpc.RpcError as error:
            if error.details() != DENIED:
                raise
            refused = True
        self.asked.append(Asked(user, place, needs, begun, time.monotonic(), refused))

    def watch_is_refused(self, client: Client, key: bytes) -> bool:
        import grpc
        send, answers = client.duplex("Watch/Watch")
        try:
            send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=key)))
            answer = next(answers)
            if answer.canceled:
                return True
            # A lagging member may still cancel the watch.  It has decided in the iteration after it has served a later get.
            for _ in range(2):
                try:
                    client.call("KV/Range", client.message("RangeRequest", key=key), 5)
                except grpc.RpcError as error:
                    if error.details() != DENIED:
                        raise
            send(client.message("WatchRequest", cancel_request=client.message("WatchCancelRequest", watch_id=answer.watch_id)))
            return DENIED in next(later for later in answers if later.canceled).cancel_reason
        finally:
            send(None)
            answers.cancel()

    def use(self, user: str, chooser: random.Random) -> None:
        import grpc
        while not self.stopped.is_set():
            client = None
            try:
                client = self.logged_in(user, chooser)
                while not self.stopped.is_set() and chooser.random() < 0.99:
                    self.ask(client, user, chooser)
            except grpc.RpcError as error:
                self.errors["%s %s" % (error.code().name, error.details()[:60])] += 1
                self.stopped.wait(0.05)
            except Exception as error:              # a broken test is a failed one
                self.crashed.append(repr(error))
                raise
            finally:
                if client is not None:
                    client.close()

    def go(self) -> None:
        self.found()
        self.delay()
        threads = [threading.Thread(target=self.use, args=(user, random.Random(self.chooser.getrandbits(32))), daemon=True) for user in USERS for _ in range(CLIENTS)]
        for thread in threads:
            thread.start()
        try:
            self.administer()
        finally:
            self.stopped.set()
            for thread in threads:
                thread.join()
        check(not self.crashed, "a client broke: %s" % self.crashed[:1])
        refused = sum(one.refused for one in self.asked)
        print("# %d changes; %d requests allowed, %d refused" % (len(self.states) - 1, len(self.asked) - refused, refused), flush=True)
        for text, count in self.errors.most_common(6):
            print("#   %6d  %s" % (count, text))

    # ---- tests ----

    def rights_hold(self) -> None:
        self.go()
        check(self.is_enough(), "too little was done")
        bad = [one for one in self.asked if wrong(self.states, one)]
        check(not bad, "%d answers go by no state of their time, the first: %s" % (len(bad), bad[:3]))

    def the_judge_sees(self) -> None:
        """The judge must find wrong answers that are planted into this history."""
        found = planted(self.states, self.asked)
        check({kind for kind, _ in found} == {"allowed", "refused"}, "both kinds can be planted")
        for kind, one in found:
            check(wrong(self.states, one), "a request that was %s by the state before is not noticed: %s" % (kind, one))


def test_rights_hold(server, seed):
    with Cluster(server, 3, seed, flags=["--bcrypt-cost", "4"], election_ms=ELECTION_MS) as cluster:
        cluster.start()
        cluster.wait_leader()
        run = Run(cluster, SECONDS, seed)
        run.rights_hold()
        run.the_judge_sees()
