"""Random conversations in the format of README.md: what clients may ask, right or wrong, one class for each kind.

What rusd does otherwise by intent (D1 and so on in doc/reference/differences.md) is never asked; a comment says where.  Nobody knows beforehand which revision
the server will be at, so $now and $compacted stand for those that its answers name.

test/conformance/talks.py
"""
from __future__ import annotations

import base64, random
from typing import Any

from vectors import ENUM_FIELDS, EXTRA, METHODS, ROUTES, TYPES, is_repeated

Message = dict[str, Any]
Step = dict[str, Any]
Acts = list[tuple[int, list[Step]]]             # steps that may come next, and how often of a hundred

KEYS = ["a", "ab", "b", "c", "c\0", "k/1", "k/2", "\0", "\xff", "\xff\xff"]         # not above 12, for equal ones are sorted in any order (D48)
ENDS = ["b", "c", "d", "k0", "\0\0", "\xff", "\xff\xff\xff"]
COMPRESSIBLE = [{"repeat": ["x", 5000]}, {"repeat": ["xxxxxxxxxy", 500]}, {"repeat": ["xxxxxxxxxz", 4500]}]     # the last has two frames
LEASES = [1, 2, -3]
TTL = 6000              # nothing runs out during a conversation
NOW = {"let": {"now": "header.revision"}}
OLDER = {"loose": ["TTL"]}          # by a second, or not
MEMBERS = {"unordered": ["members"], "loose": ["clientURLs"]}           # their ids are chosen by the time
AT_ONCE, SOON = 0.04, 0.16          # seconds until etcd has sent what is live, and what it looks up, which it begins every 100 ms


def call(method: str, **send: Any) -> Step:
    return {"call": method, "send": send}


class Talk:
    """A conversation that is being made up; what can be asked about keys."""
    turns = 40          # in each life of the server
    lives = 1, 2, 3     # one of these numbers of them
    members = 1
    flags: list[str] = []

    def __init__(self, seed: int) -> None:
        self.random, self.named = random.Random(seed), 0
        self.keys = self.random.sample(KEYS, self.random.randint(3, len(KEYS)))
        self.steps = [call("KV/Range", key="a") | {"let": {"now": "header.revision", "compacted": "header.revision"}},
                      *(call("Lease/LeaseGrant", ID=lease, TTL=TTL) for lease in LEASES), *self.prepare()]
        for life in range(self.pick(*self.lives)):
            self.steps += [{"restart": self.pick("SIGKILL", "SIGTERM")}] * (life > 0) + self.greet()
            for _ in range(self.turns):
                often, acts = zip(*self.acts())
                self.steps += self.random.choices(acts, often)[0]
            self.steps += self.leave()

    def prepare(self) -> list[Step]:
        return []

    def greet(self) -> list[Step]:
        """At the beginning of each life of the server."""
        return []

    def acts(self) -> Acts:
        raise NotImplementedError

    def leave(self) -> list[Step]:
        """At the end of each life."""
        return [call("KV/Range", key="\0", range_end="\0"), call("Maintenance/HashKV")]

    # ---- choices

    def pick(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    def maybe(self, probability: float, **fields: Any) -> Message:
        return fields if self.random.random() < probability else {}

    def name(self, kind: str) -> str:
        self.named += 1
        return "%s%d" % (kind, self.named)

    def interval(self, *more_ends: str) -> Message:
        return {"key": self.pick(*self.keys), **self.maybe(0.5, range_end=self.pick(*ENDS, *more_ends))}

    def revision(self) -> int | str:
        """One that can be read, as a rule."""
        return self.pick("$now", "$now", "$compacted", self.random.randint(1, len(self.steps) // 2 + 5))

    # ---- requests

    def range(self) -> Message:
        return {**self.interval("\0", "\0"), **self.maybe(0.3, limit=self.pick(1, 2, 3, 10, -1)), **self.maybe(0.3, revision=self.revision()),
                **self.maybe(0.1, serializable=True), **self.maybe(0.15, keys_only=True), **self.maybe(0.1, count_only=True)}

    def sorted_range(self) -> Message:
        bound = self.pick("min_", "max_") + self.pick("mod_revision", "create_revision")
        return {**self.range(), **self.maybe(0.1, **{bound: self.revision()}), **self.maybe(0.4, sort_order=self.pick("ASCEND", "DESCEND")),
                **self.maybe(0.4, sort_target=self.pick("VERSION", "CREATE", "MOD", "VALUE"))}

    def put(self) -> Message:
        value = self.pick("", "1", "2", "10", "\0", "\xff", *COMPRESSIBLE)
        return {"key": self.pick(*self.keys), **self.pick({"value": value}, {"value": value}, {"value": value}, {"ignore_value": True}),
                **self.pick({}, {}, {}, {"lease": self.pick(*LEASES, *LEASES, 404)}, {"ignore_lease": True}), **self.maybe(0.3, prev_kv=True)}

    def delete(self, *more_ends: str) -> Message:
        return {**self.interval(*more_ends), **self.maybe(0.4, prev_kv=True)}

    def compare(self) -> Message:
        target, field, value = self.pick(
            ("VERSION", "version", self.pick(0, 1, 2)), ("CREATE", "create_revision", self.revision()), ("MOD", "mod_revision", self.revision()),
            ("VALUE", "value", self.pick("", "1", "2", *COMPRESSIBLE)), ("LEASE", "lease", self.pick(0, *LEASES)))
        return {**self.interval("\0"), "target": target, field: value, "result": self.pick("EQUAL", "GREATER", "LESS", "NOT_EQUAL")}

    def operation(self, depth: int) -> Message:
        """It never deletes with a range_end of 0x00 (D49)."""
        if depth < 3 and self.random.random() < 0.2:
            return {"request_txn": self.txn(depth + 1)}
        return self.pick({"request_range": self.sorted_range()}, *[{"request_put": self.put()}] * 2, {"request_delete_range": self.delete()})

    def txn(self, depth: int = 0) -> Message:
        return {"compare": [self.compare() for _ in range(self.pick(0, 0, 1, 1, 2))],
                "success": [self.operation(depth) for _ in range(self.pick(0, 1, 1, 2, 3))],
                "failure": [self.operation(depth) for _ in range(self.pick(0, 1, 1, 2))]}

    # ---- steps

    def write(self) -> list[Step]:
        return [self.pick(*[call("KV/Put", **self.put())] * 2, call("KV/DeleteRange", **self.delete("\0")), call("KV/Txn", **self.txn())) | NOW]

    def compact(self) -> list[Step]:
        return [self.pick(call("KV/Compact", revision="$now", physical=True) | {"let": {"compacted": "header.revision"}},
                          call("KV/Compact", revision=self.revision(), physical=True))]


class Keys(Talk):
    def prepare(self) -> list[Step]:
        self.flags = self.pick([], [], ["--max-txn-ops=3"])
        return []

    def greet(self) -> list[Step]:
        """The present revision has never been compacted."""
        return [call("KV/Put", key="a") | NOW]

    def acts(self) -> Acts:
        stream = self.name("s")                 # never sorted (D15)
        hashed = "$now" if any("restart" in step for step in self.steps) else self.revision()       # whose hash is kept after a kill may differ (MAINT-34)
        return [(50, self.write()), (28, [call("KV/Range", **self.sorted_range())]), (4, self.compact()), (3, self.wrong()),
                (5, [call("Maintenance/HashKV", revision=hashed)]),
                (10, [{"open": stream, "call": "KV/RangeStream", "send": self.range()}, {"stream": stream, "recv": {"end": True}}])]

    def wrong(self) -> list[Step]:
        """A single fault (D47), alone or in a transaction."""
        method, operation, send = self.pick(
            ("Put", "put", {"value": "x"}), ("Put", "put", {"key": "a", "value": "x", "ignore_value": True}), ("Put", "put", {"key": "a", "lease": 1, "ignore_lease": True}),
            ("Range", "range", {}), ("Range", "range", {"key": "a", "revision": -1}), ("Range", "range", {"key": "a", "sort_target": 9}),
            ("DeleteRange", "delete_range", {"range_end": "b"}), ("Txn", "txn", {"compare": [{}]}), ("Txn", "txn", {"success": [{}]}))
        operations = [{"request_put": {"key": "b"}}, {"request_" + operation: send}]
        return [self.pick(call("KV/" + method, **send), call("KV/Txn", success=operations), call("KV/Txn", failure=operations))]


class Watches(Talk):
    def greet(self) -> list[Step]:
        self.streams = [self.name("w") for _ in range(self.pick(1, 2, 3))]
        return [{"open": stream, "call": "Watch/Watch"} for stream in self.streams]

    def acts(self) -> Acts:
        lease = self.pick(*LEASES)
        return [(74, self.write()), (18, self.ask()), (4, self.compact()), (4, [call("Lease/LeaseRevoke", ID=lease), call("Lease/LeaseGrant", ID=lease, TTL=TTL)])]

    def ask(self) -> list[Step]:
        """What has come is taken first: otherwise nobody could tell whether an event or the answer is sent before."""
        stream = self.pick(*self.streams)
        create = {**self.interval("\0", "\0"), **self.maybe(0.5, start_revision=self.revision()), **self.maybe(0.4, prev_kv=True), **self.maybe(0.2, fragment=True),
                  **self.maybe(0.2, filters=[self.pick("NOPUT", "NODELETE")]), **self.maybe(0.2, watch_id=self.pick(1, 2, 7))}
        send = self.pick(*[{"create_request": create}] * 3, {"cancel_request": {"watch_id": self.pick(0, 1, 2, 7)}}, {"progress_request": {}})
        return [{"stream": stream, "recv": {"for": AT_ONCE}}, {"stream": stream, "send": send},
                {"stream": stream, "recv": {"for": SOON if "start_revision" in create else AT_ONCE}}]

    def leave(self) -> list[Step]:
        return [{"stream": stream, "recv": {"for": SOON}} for stream in self.streams] + [{"stream": stream, "recv": {"quiet": AT_ONCE}} for stream in self.streams]


class Leases(Talk):
    """Locks and elections too."""
    ttls = TTL, TTL, 600, 9000000000, 9000000001

    def acts(self) -> Acts:
        lease, name, stream = self.pick(*LEASES * 3, 404, 2**63 - 1), self.name("n"), self.name("k")
        key = "%s/%x" % (name, lease)
        return [(40, self.write()), (10, [call("Lease/LeaseRevoke", ID=lease)]), (5, [call("Lease/LeaseLeases") | {"unordered": ["leases"]}]),
                (12, [call("Lease/LeaseGrant", ID=lease, TTL=self.pick(*self.ttls))]),
                (2, [call("Lease/LeaseGrant", ID=lease, TTL=self.pick(0, -1)), call("Lease/LeaseRevoke", ID=lease)]),
                (12, [call("Lease/LeaseTimeToLive", ID=lease, **self.maybe(0.8, keys=True)) | OLDER]),
                (7, [{"open": stream, "call": "Lease/LeaseKeepAlive"}, {"stream": stream, "send": {"ID": lease}}, {"stream": stream, "recv": {"items": 1}}]),
                (7, self.queue(name)),
                (7, [call("Election/Campaign", name=name, lease=lease, value="1") | NOW,
                     call("Election/" + self.pick("Proclaim", "Resign"), leader={"name": name, "key": key, "rev": "$now", "lease": lease}),
                     call("Election/Leader", name=name)])]

    def queue(self, name: str) -> list[Step]:
        """One client has a lock, and another one waits for it, if both have their leases."""
        first, second = self.random.sample(LEASES, 2)
        ask = self.pick(("Lock/Lock", {}), ("Election/Campaign", {"value": "1"}))
        return [call(ask[0], name=name, lease=first, **ask[1]), {"start": name, **call(ask[0], name=name, lease=second, **ask[1])}, {"join": name, "quiet": 0.1},
                self.pick(call("Lock/Unlock", key="%s/%x" % (name, first)), call("Lease/LeaseRevoke", ID=first), {"cancel": name}),
                {"join": name, "quiet": 0.5}, {"sleep": 0.1}]


class Users(Talk):
    """All passwords are p. Who calls is told by the token of the last login."""
    flags = ["--bcrypt-cost=4"]

    def __init__(self, seed: int) -> None:
        self.granted: dict[str, Message] = {}
        super().__init__(seed)
        for step in self.steps:
            if step.get("call", "Auth/Authenticate") != "Auth/Authenticate":
                user = self.pick(*["$root"] * 9, "$u") if step["call"].startswith("Auth/") else self.pick("$root", "$u", "$u", "$v", "$v")
                step["metadata"] = {"token": user}

    def prepare(self) -> list[Step]:
        return [*(call("Auth/RoleAdd", name=role) for role in "rs"), *(call("Auth/UserAdd", name=user, password="p") for user in ("root", "u", "v")),
                *(call("Auth/UserGrantRole", user=user, role=role) for user, role in (("root", "root"), ("u", "r"), ("v", "s"))),
                *(call("Auth/RoleGrantPermission", name=role, perm=self.permission()) for role in "rrss"), call("Auth/AuthEnable")]

    def greet(self) -> list[Step]:
        return [call("Auth/Authenticate", name=user, password="p") | {"let": {user: "token"}} for user in ("root", "u", "v")]

    def interval(self, *more_ends: str) -> Message:
        """None that ends before it begins: whether etcd permits to read that depends on the shape of its tree of permissions."""
        found = super().interval(*more_ends)
        return found if found.get("range_end", "") > found["key"] or found.get("range_end") == "\0" else {"key": found["key"]}

    def permission(self) -> Message:
        """One range for each key, because etcd duplicates the others when they are granted again (D69)."""
        drawn = self.interval("\0")
        return {**self.granted.setdefault(drawn["key"], drawn), "permType": self.pick("READ", "WRITE", "READWRITE", "READWRITE")}

    @staticmethod
    def as_change(step: Message) -> list[Message]:
        """In rusd, setting the same password is no change (D44), so another one comes first."""
        detour = step["call"] == "Auth/UserChangePassword"
        return [call(step["call"], name=step["send"]["name"], password="q"), step] if detour else [step]

    def acts(self) -> Acts:
        """A role gets fewer than 12 permissions, for equal ones are sorted in any order (D48)."""
        user, role, lease = self.pick("u", "u", "v", "v", "root", "nobody"), self.pick("r", "r", "s", "s", "root", "none"), self.pick(*LEASES)
        changes = [call("Auth/UserAdd", name=user, password="p"), call("Auth/UserDelete", name=user), call("Auth/UserChangePassword", name=user, password="p"),
                   *[call("Auth/UserGrantRole", user=user, role=role)] * 2, call("Auth/UserRevokeRole", name=user, role=role), call("Auth/RoleAdd", name=role),
                   call("Auth/RoleDelete", role=role), *[call("Auth/RoleGrantPermission", name=role, perm=self.permission())] * 4,
                   call("Auth/RoleRevokePermission", role=role, **self.interval("\0"))]
        looks = [call("Auth/UserGet", name=user), call("Auth/RoleGet", role=role), call("Auth/UserList"), call("Auth/RoleList"), call("Auth/AuthStatus")]
        leases = [call("Lease/LeaseTimeToLive", ID=lease, keys=True) | OLDER, call("Lease/LeaseRevoke", ID=lease), call("Lease/LeaseGrant", ID=lease, TTL=TTL)]
        return [(30, self.write()), (25, [call("KV/Range", **self.sorted_range())]), (22, self.as_change(self.pick(*changes))), (10, [self.pick(*looks)]),
                (8, [self.pick(*leases)]), (5, self.greet())]


class Locks(Talk):
    """Clients that wait for locks and for leadership, give up, and lose their keys or leases, while others look on.  $rev7: since when the lease 7 has a key.
    Nobody asks for a lock again with the same lease (D35), or without one: the server would choose it."""
    turns = 25
    NAMES = ["n", "n/1", "", "n\xff"]

    def prepare(self) -> list[Step]:
        self.asked: list[tuple[str, int]] = []          # names of locks, and leases
        self.waiting: dict[str, Step] = {}              # how to join each call
        self.campaigns: dict[str, tuple[str, int]] = {}
        self.keyless: set[str] = set()                  # campaigns whose key may be deleted, so that their result differs (D35)
        return []

    def greet(self) -> list[Step]:
        self.streams = [self.name("o") for _ in range(2)]
        return [{"open": stream, "call": "Election/Observe", "send": {"name": self.pick(*self.NAMES)}} for stream in self.streams]

    def acts(self) -> Acts:
        step = self.pick(self.ask, self.ask, self.ask, self.give_up, self.change, self.change, self.change) if self.asked else self.ask
        return [(1, [*step(), *self.settle()])]

    def ask(self) -> list[Step]:
        """With a lease of its own, as a rule, which is there, as a rule."""
        name, lease = self.pick("n", *self.NAMES), len(self.asked) + 10
        if self.asked and self.random.random() < 0.15:
            lease = self.pick(lease, *(older for other, older in self.asked if (name, older) not in self.asked))
        self.asked.append((name, lease))
        method, value = self.pick(("Lock/Lock", {}), *[("Election/Campaign", {"value": self.pick("", "1", "2")})] * 2)
        revision, started = "rev%d" % lease, self.name("c")
        self.waiting[started] = {"join": started, "quiet": 0.01, **({"let": {revision: "leader.rev"}} if value else {})}
        if value:
            self.campaigns[started] = name, lease
        begin = self.pick(*[call("Lease/LeaseGrant", ID=lease, TTL=TTL)] * 20, call("KV/Range", key="a"))
        return [begin | {"let": {revision: "header.revision"}}, {"start": started, **call(method, name=name, lease=lease, **value)}]

    def give_up(self) -> list[Step]:
        started = self.pick(None, *self.waiting)
        return [{"cancel": started}] if self.waiting.pop(started, None) else []

    def change(self) -> list[Step]:
        name, lease = self.pick(*self.asked)
        key = "%s/%x" % (name, lease)
        leader = {"name": self.pick(name, name, name, "x"), "key": key, "rev": self.pick(*["$rev%d" % lease] * 5, 0, 1), "lease": lease}
        steps = [self.pick(call("Lock/Unlock", key=self.pick(key, key, key, name, "")), call("Election/Resign", leader=leader), call("Lease/LeaseRevoke", ID=lease),
                           *[call("Election/Proclaim", leader=leader, value=self.pick("", "4", "5"))] * 2, call("Election/Proclaim"), call("Election/Resign"),
                           call("Election/Leader", name=name), call("KV/Range", key="\0", range_end="\0", keys_only=True),
                           call("KV/Put", key=self.pick(key, name + "/zz"), value="6", **self.maybe(0.5, lease=lease)),
                           call("KV/DeleteRange", key=name + "/", range_end=name + "0"))]
        for started, (its_name, its_lease) in self.campaigns.items():
            if (its_lease == lease and steps[0]["call"] in ("Lock/Unlock", "Election/Resign", "Lease/LeaseRevoke") or
                    (its_name + "/").startswith(name + "/") and steps[0]["call"] == "KV/DeleteRange"):
                self.keyless.add(started)
        return steps

    def settle(self) -> list[Step]:
        """Who has got what by it, and what the others see."""
        joins = [step for started, step in self.waiting.items() if started not in self.keyless]
        return [{"sleep": AT_ONCE}, *joins, *({"stream": stream, "recv": {"for": 0.02}} for stream in self.streams)]

    def leave(self) -> list[Step]:
        """The last one goes first, so that nobody gets what he waits for."""
        waiting, self.waiting = list(self.waiting), {}
        return [step for started in reversed(waiting) for step in ({"cancel": started}, {"sleep": AT_ONCE})] + super().leave()


class Members(Talk):
    """Learners that never start.  All URLs are those of the server's own page of metrics, whatever is wrong with them.  The last voter is never removed
    without --strict-reconfig-check, for etcd ends by that; after a restart etcd may have changes that it has refused (D17)."""
    turns = 30
    lives = 1,

    def prepare(self) -> list[Step]:
        self.flags = ["--listen-metrics-urls=http://127.0.0.1:{extra}", *self.pick([], ["--max-learners=3"], ["--max-learners=2", "--strict-reconfig-check=false"])]
        self.ids = ["m%d" % i for i in range(6)]          # until somebody gets the name: 2, which is nobody's id
        return [call("Cluster/MemberList") | MEMBERS | {"let": {"self": "members.0.ID", **dict.fromkeys(self.ids, "header.raft_term")}}]

    def urls(self) -> list[str]:
        return self.pick(*[["$extra0"], ["$extra1"], ["$extra2"]] * 3, ["$url"], ["$extra0", "$extra1"], ["$extra0", "$extra0"], ["$url", "$extra0"])

    def odd_urls(self) -> list[str]:
        odd = self.pick("", "x", "http://127.0.0.1", "http://", "http://127.0.0.1:x", "http://[::1", "://", *("$extra%d" % i for i in range(3, len(EXTRA))))
        return self.pick([], [odd], [odd], [odd], ["$extra0", odd])

    def add(self, urls: list[str]) -> Step:
        return call("Cluster/MemberAdd", peerURLs=urls, isLearner=True) | MEMBERS

    def acts(self) -> Acts:
        """Who is added with the same URLs within a second would get the same id."""
        others = ["$" + name for name in self.ids]
        member, removed = self.pick(*others, "$self", "$self", 0, 1, 2**64 - 1), self.pick(*others, 0, 1, *["$self"] * (len(self.flags) < 3))
        return [(15, [{"sleep": 1}, self.add(self.urls()) | {"let": {self.pick(*self.ids): "member.ID"}}]), (10, [self.add(self.odd_urls())]),
                (15, [call("Cluster/MemberUpdate", ID=member, peerURLs=self.urls()) | MEMBERS]), (12, [call("Cluster/MemberRemove", ID=removed) | MEMBERS]),
                (10, [call("Cluster/MemberPromote", ID=member)]), (10, [call("Cluster/MemberList", **self.maybe(0.5, linearizable=True)) | MEMBERS]),
                (5, [call("Maintenance/MoveLeader", targetID=member)]), (10, self.write())]


class Upkeep(Talk):
    """Alarms, hashes and the like, between writes.  Alarm is never asked for an unknown action, for etcd ends by that."""

    def prepare(self) -> list[Step]:
        return [call("Cluster/MemberList") | MEMBERS | {"let": {"self": "members.0.ID"}}]

    def alarm(self, action: str, *members: Any) -> Step:
        return call("Maintenance/Alarm", action=action, memberID=self.pick(*members), alarm=self.pick("NONE", "NOSPACE", "NOSPACE", "CORRUPT")) | {"unordered": ["alarms"]}

    def page(self) -> Step:
        """Of several alarms any may be the reason that /health tells."""
        path = self.pick("/readyz", "/livez", "/readyz?verbose", "/health")
        return {"http": "GET " + path, "sort": True, "text": path != "/health"}

    def acts(self) -> Acts:
        stream, members = self.name("s"), ["$self", "$self", 0, 1, 2**64 - 1]
        version = self.pick("3.5", "3.7", "3.7.4", "3.8", "v3.6", "", "x", "3.5.0-rc.1", "3", "3.6.", " 3.6", "4.6", "03.5", "3.05", "3.6.0.0")     # not 3.6: MAINT-61
        return [(40, self.write()), (10, [call("KV/Range", **self.sorted_range())]), (5, self.compact()), (6, [self.alarm("ACTIVATE", *members)]),
                (14, [self.alarm("DEACTIVATE", *members)]), (6, [self.alarm("GET", *members)]), (6, [call("Maintenance/Status") | {"unordered": ["errors"]}]),
                (3, [call("Maintenance/Defragment")]), (3, [call("Maintenance/Hash") | {"loose": ["hash"]}]), (3, [self.page()]),
                (5, [call("Maintenance/HashKV", revision=self.pick(0, "$now", "$compacted", -1, 100000))]),
                (5, [call("Maintenance/Downgrade", action=self.pick("VALIDATE", "VALIDATE", "VALIDATE", "CANCEL", 9), version=version)]),
                (3, [call("Maintenance/MoveLeader", targetID=self.pick(*members))]),
                (2, [{"open": stream, "call": "Maintenance/Snapshot", "send": {}}, {"stream": stream, "recv": {"end": True}}])]


class Clusters(Leases):
    """Three members, of whom each request goes to another one, also while one is away or another one leads, and a learner (trio.py)."""
    turns = 60
    lives = 1,
    members = 3
    ttls = TTL, 600, 9000000001

    def prepare(self) -> list[Step]:
        self.there, self.leader = [0, 1, 2], 0
        return []

    def acts(self) -> Acts:
        act = self.pick(*[self.leases] * 14, *[self.upkeep] * 4, self.learner, self.move, self.change)
        return [(1, [part for step in act() for part in self.placed(step)])]

    def placed(self, step: Step) -> list[Step]:
        """What one member has acknowledged the next one has as well, a moment later."""
        return [{"sleep": AT_ONCE}, {"at": self.pick(*self.there), **step}] if "call" in step else [step]

    def leases(self) -> list[Step]:
        often, acts = zip(*super().acts())
        return self.random.choices(acts, often)[0]

    def upkeep(self) -> list[Step]:
        member, action = self.pick("$m0", "$m1", "$m2", "$m3", 0, 404), self.pick("ACTIVATE", "DEACTIVATE", "DEACTIVATE", "DEACTIVATE", "GET")
        return [self.pick(*[call("Maintenance/Alarm", action=action, memberID=member, alarm=self.pick("NOSPACE", "NOSPACE", "NONE")) | {"unordered": ["alarms"]}] * 3,
                          call("Maintenance/Status") | {"unordered": ["errors"]}, call("Maintenance/HashKV"), call("Maintenance/Defragment"),
                          call("Maintenance/Downgrade", version=self.pick("3.5", "x")),
                          call("Cluster/MemberList", **self.maybe(0.5, linearizable=True)) | {"unordered": ["members"], "loose": ["clientURLs", "peerURLs"]},
                          call("Cluster/MemberAdd", peerURLs=["x"]), call("Cluster/MemberRemove", ID=404), call("Cluster/MemberPromote", ID=404),
                          call("Cluster/MemberUpdate", ID=404, peerURLs=["x"]))]

    def learner(self) -> list[Step]:
        asked = self.pick(*[call("KV/Range", **{**self.sorted_range(), "serializable": True})] * 3, call("KV/Range", **self.sorted_range()), call("KV/Put", **self.put()),
                          call("KV/Txn", **self.txn()), call("Lease/LeaseTimeToLive", ID=1), call("Lock/Lock", name="n", lease=1), call("Maintenance/HashKV"),
                          call("Maintenance/Alarm"), call("Cluster/MemberList"), call("Maintenance/MoveLeader", targetID="$m0"), call("Auth/AuthStatus"))
        return [asked | {"at": 3}]

    def move(self) -> list[Step]:
        """Whoever is asked, but only the leader does it."""
        asked, target = self.pick(self.leader, *self.there), self.pick(*self.there, *self.there, 3, None)
        if asked == self.leader and target in self.there:
            self.leader = target
        return [call("Maintenance/MoveLeader", targetID=404 if target is None else "$m%d" % target) | {"at": asked}, {"do": "lead", "at": self.leader}]

    def change(self) -> list[Step]:
        if len(self.there) < 3:
            back, self.there = ({0, 1, 2} - set(self.there)).pop(), [0, 1, 2]
            return [{"do": "come", "at": back}]
        away = self.pick(*self.there)
        self.there.remove(away)
        self.leader = self.there[0] if self.leader == away else self.leader
        return [{"do": "leave", "at": away}]

    def leave(self) -> list[Step]:
        back = self.change() if len(self.there) < 3 else []
        looks = call("KV/Range", key="\0", range_end="\0", serializable=True), call("Maintenance/HashKV")
        return [*back, {"sleep": 0.5}, *(look | {"at": member} for member in range(4) for look in looks)]


class Gateway:
    """A conversation of another kind by JSON, in the spellings that clients have for it.  Streams, and calls that are not waited for, stay gRPC."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        talk = self.random.choice([Keys, Leases, Users])(seed)
        self.flags, self.members = talk.flags, talk.members
        self.steps = [self.request(step) if "call" in step and not {"open", "start"} & step.keys() else step for step in talk.steps]

    def request(self, step: Step) -> Step:
        method = step["call"]
        return {"http": ROUTES[method], "body": self.message(METHODS[method][1], step["send"]), **{k: step[k] for k in ("let", "loose") if k in step},
                **({"headers": {self.random.choice(["Authorization", "Grpc-Metadata-Token"]): step["metadata"]["token"]}} if "metadata" in step else {}),
                **({"unordered": ["leases", "keys"]} if method.startswith("Lease/") else {})}

    def message(self, name: str, fields: Message) -> Message:
        """Field names may be lowerCamel."""
        out, types = {}, TYPES[name].DESCRIPTOR.fields_by_name
        for field, value in fields.items():
            form = types[field]
            several = is_repeated(form)
            values = [self.value(name, form, one) for one in (value if several else [value])]
            out[self.random.choice([field, form.json_name])] = values if several else values[0]
        return out

    def value(self, name: str, form: Any, value: Any) -> Any:
        """Enums may be numbers, and numbers text.  $names are text, which the runner fills in."""
        names = ENUM_FIELDS.get((name, form.name))
        if names:
            return self.random.choice([value, names.index(value) if value in names else value])
        if form.type == form.TYPE_MESSAGE:
            return self.message(form.message_type.full_name, value)
        if form.type == form.TYPE_BYTES:
            text = value if isinstance(value, str) else value["repeat"][0] * value["repeat"][1]
            return base64.b64encode(text.encode("latin-1")).decode()
        return str(value) if form.type == form.TYPE_INT64 and self.random.random() < 0.5 else value


KINDS: dict[str, type[Talk] | type[Gateway]] = {"keys": Keys, "watches": Watches, "leases": Leases, "users": Users, "locks": Locks, "members": Members, "upkeep": Upkeep,
                                "clusters": Clusters, "gateway": Gateway}
