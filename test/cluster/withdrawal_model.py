"""The users, roles and sessions in the model test of withdrawal.py.

test/cluster/withdrawal_model.py
"""
from __future__ import annotations

import contextlib
import itertools
import random
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc

from certs import Authority
from cluster import Cluster, Member
from node import PATIENCE, Client, Failure, Tls, check, error_of, noise, wait_until
from opencalls import ADMIN, BULK_KEYS, DENIED, KINDS, LOG_IN_AGAIN, PLACES, READ, WRITE, OpenCall, Token, Watches, message, prefix
from transports import WINDOW, Call, GrpcCall, JsonCall, WebSocketCall

USERS = ["ann", "bob", "cat"]
SHARED_ROLE = "shared"          # besides one for each user
OPEN_MAX = 24
REFUSALS = (DENIED, *LOG_IN_AGAIN, "etcdserver: user name not found")
PERMISSIONS = {READ: 0, WRITE: 1, "both": 2}


class Session:
    """A client with the credentials that were valid when it began: a password, a certificate, or nothing."""

    def __init__(self, world: World, user: str | None, has_certificate: bool = False, member: Member | None = None) -> None:
        self.world, self.user = world, user
        self.member = member or world.chooser.choice(world.members)
        self.password = world.passwords[user] if user and not has_certificate else None
        self.certificate = world.certificate(user) if has_certificate else None
        self.epoch = world.epoch
        self.is_replaced = False            # its certificate names a user that has been deleted since
        self.client = self.connect() if has_certificate else world.clients[self.member]
        self.token = self.password and world.log_in(self.member, user, self.password)
        self.fresh: dict[Any, Any] = {}     # results of this step
        world.catch_up(self.member)

    def __str__(self) -> str:
        return "%s (%s) at %s" % (self.user, "certificate" if self.certificate else "token", self.member.name)

    def connect(self) -> Client:
        return Client("127.0.0.1:%d" % self.world.tls_ports[self.member], Tls(self.world.authority.cert, *self.certificate), WINDOW).connect()

    def begin_grpc(self, method: str, request: Any) -> Call:
        return GrpcCall(self.client, self.token, method, request)

    def begin(self, method: str, request: Any, is_duplex: bool) -> Call:
        kind = None if self.certificate else self.world.chooser.choice([None, WebSocketCall] + [JsonCall] * (not is_duplex))
        return kind(self.member.client, self.token, method, request) if kind else self.begin_grpc(method, request)

    # ---- the oracle ----

    def fresh_login(self) -> tuple[Client, str | None] | None:
        if self.certificate:
            return None if self.is_replaced or self.certificate[0] in self.world.revoked else (self.connect(), None)
        if not self.user:
            return None if self.world.is_enabled else (self.client, None)
        token = self.world.log_in(self.member, self.user, self.password)
        return token and (self.client, token)

    def is_valid(self) -> bool:
        if "login" not in self.fresh:
            self.fresh["login"] = self.fresh_login()
        return self.fresh["login"] is not None

    def may(self, need: str, place: bytes) -> bool:
        if (need, place) not in self.fresh:
            self.fresh[need, place] = self.is_valid() and self.world.attempt(*self.fresh["login"], need, place)
        return self.fresh[need, place]

    def may_begin(self, need: str, place: bytes) -> bool:
        """A new request also needs a valid token, and `auth disable` invalidates the simple ones."""
        return self.may(need, place) and not (self.token and self.world.tokens == "simple" and self.epoch != self.world.epoch)

    def forget(self) -> None:
        if self.certificate and self.fresh.get("login"):
            self.fresh["login"][0].close()
        self.fresh.clear()


class World:
    def __init__(self, cluster: Cluster, authority: Authority, tls_ports: dict[Member, int], tokens: str, seed: int) -> None:
        self.members, self.authority, self.tls_ports, self.tokens = list(cluster.members.values()), authority, tls_ports, tokens
        self.cluster, self.chooser = cluster, random.Random(seed)
        # All users with tokens share these connections, as behind a proxy.
        self.clients = {member: Client(member.endpoint, window=WINDOW).connect() for member in self.members}
        self.step, self.epoch, self.is_enabled = 0, 0, False
        self.root: str | None = None
        self.passwords: dict[str, str] = {}
        self.serials = itertools.count()
        self.certificates: dict[str, tuple[str, str]] = {}
        self.revoked: list[str] = []
        self.patience = PATIENCE
        self.calls: list[OpenCall] = []
        self.add_user("root")
        self.auth("UserGrantRole", user="root", role="root")
        for place, number in itertools.product(PLACES, range(BULK_KEYS)):
            self.as_root("KV/Put", message("PutRequest", key=place + b"bulk/%d" % number, value=noise(self.chooser.choice([8000, 50000]), number)))
        self.write_step()
        self.turn_on()

    # ---- requests ----

    def call(self, client: Client, token: str | None, method: str, request: Any) -> Any:
        return client.unary(method)(request, timeout=PATIENCE, metadata=[("token", token)] if token else None)

    def as_root(self, method: str, request: Any, member: Member | None = None) -> Any:
        return self.call(self.clients[member or self.members[0]], self.root, method, request)

    def auth(self, method: str, **fields: Any) -> None:
        self.as_root("Auth/" + method, message("Auth%sRequest" % method.removeprefix("Auth"), **fields))

    def grant(self) -> int:
        return self.as_root("Lease/LeaseGrant", message("LeaseGrantRequest", TTL=3600)).ID

    def catch_up(self, member: Member) -> None:
        self.as_root("KV/Range", message("RangeRequest", key=b"absent"), member)

    def log_in(self, member: Member, user: str, password: str) -> str | None:
        try:
            return self.call(self.clients[member], None, "Auth/Authenticate", message("AuthenticateRequest", name=user, password=password)).token
        except grpc.RpcError as error:
            check("authentication failed" in error.details(), "a login fails with %s" % error.details())
            return None

    def attempt(self, client: Client, token: str | None, need: str, place: bytes) -> bool:
        method, request = {READ: ("KV/Range", message("RangeRequest", **prefix(place), count_only=True)),
                           WRITE: ("KV/DeleteRange", message("DeleteRangeRequest", key=place + b"absent")),
                           ADMIN: ("Auth/UserList", message("AuthUserListRequest"))}[need]
        error = error_of(self.call, client, token, method, request)
        check(error is None or error[1] in REFUSALS or (error[0] == "UNAVAILABLE" and self.revoked), "%s fails with %s" % (method, error))
        return error is None

    def write_step(self) -> None:
        for place, key in itertools.product(PLACES, (b"k", b"vote/0")):
            self.as_root("KV/Put", message("PutRequest", key=place + key, value=b"%d" % self.step))

    # ---- giving access ----

    def turn_on(self) -> None:
        self.auth("AuthEnable")
        self.is_enabled = True
        self.root = self.log_in(self.members[0], "root", self.passwords["root"])

    def add_user(self, user: str) -> None:
        self.passwords[user] = "secret %d" % next(self.serials)
        self.auth("UserAdd", name=user, password=self.passwords[user])

    def certificate(self, user: str) -> tuple[str, str]:
        if user not in self.certificates:
            issued = self.authority.issue(user)
            self.certificates[user] = tuple(str(Path(path).rename("%s.%d" % (path, next(self.serials)))) for path in issued)
        return self.certificates[user]

    def permit(self, role: str, place: bytes, kind: str) -> None:
        self.auth("RoleGrantPermission", name=role, perm=message("authpb.Permission", permType=PERMISSIONS[kind], **prefix(place)))

    def give(self, user: str, role: str, place: bytes) -> None:
        if user not in self.passwords:
            self.add_user(user)
        if role not in self.as_root("Auth/RoleList", message("AuthRoleListRequest")).roles:
            self.auth("RoleAdd", name=role)
        self.permit(role, place, "both")
        self.auth("UserGrantRole", user=user, role=role)

    def open(self, session: Session, place: bytes, kinds: list[type[OpenCall]]) -> None:
        self.calls += [kind(session, place) for kind in kinds if all(session.may(need, place) for need in kind.needs)]

    def open_some(self, session: Session, place: bytes, count: int) -> None:
        self.open(session, place, [Token, Watches, *self.chooser.sample(KINDS[2:], count)])

    # ---- changes ----

    def delete_user(self, user: str, role: str, place: bytes) -> None:
        self.auth("UserDelete", name=user)
        del self.passwords[user]
        for call in self.calls:
            call.session.is_replaced |= call.session.user == user

    def replace_user(self, user: str, role: str, place: bytes) -> None:
        self.delete_user(user, role, place)
        self.give(user, role, place)
        # A new request is made by whichever user the certificate names now.
        self.calls = [call for call in self.calls if not (isinstance(call, Token) and call.session.certificate and call.session.user == user)]

    def change_password(self, user: str, role: str, place: bytes) -> None:
        self.passwords[user] = "secret %d" % next(self.serials)
        self.auth("UserChangePassword", name=user, password=self.passwords[user])

    def revoke_role(self, user: str, role: str, place: bytes) -> None:
        self.auth("UserRevokeRole", name=user, role=role)

    def revoke_root(self, user: str, role: str, place: bytes) -> None:
        self.auth("UserRevokeRole", name=user, role="root")

    def delete_role(self, user: str, role: str, place: bytes) -> None:
        self.auth("RoleDelete", role=role)

    def revoke_permission(self, user: str, role: str, place: bytes) -> None:
        self.auth("RoleRevokePermission", role=role, **prefix(place))

    def lower_permission(self, user: str, role: str, place: bytes) -> None:
        self.permit(role, place, self.chooser.choice([READ, WRITE]))

    def enable(self, user: str, role: str, place: bytes) -> None:
        self.auth("AuthDisable")
        self.is_enabled, self.root = False, None
        self.epoch += 1
        self.open_some(Session(self, None), place, 5)
        self.open_some(Session(self, user, has_certificate=True), self.chooser.choice(PLACES), 2)
        self.turn_on()

    def revoke_certificate(self, user: str, role: str, place: bytes) -> None:
        """Members notice the list a little later, so this waits until the connections have ended."""
        self.revoked.append(self.certificate(user)[0])
        del self.certificates[user]
        self.authority.revoke(*self.revoked)
        for session in {call.session for call in self.calls if call.session.certificate and call.session.certificate[0] in self.revoked}:
            wait_until(lambda s=session: (error_of(s.client.range, b"absent") or "?")[0] == "UNAVAILABLE", "revoke_certificate: %s is cut off after the withdrawal" % session,
                       self.patience)

    # ---- steps ----

    @contextlib.contextmanager
    def blaming(self, call: OpenCall, change: str) -> Iterator[None]:
        try:
            yield
        except (Failure, TimeoutError) as failure:
            raise Failure("step %d, %s: %s: %s" % (self.step, change, call, failure)) from None

    def prepare(self, change: str) -> tuple[str, str, bytes]:
        """Opens calls for the user whom the change will affect, and for another one."""
        user, other = self.chooser.sample(USERS, 2)
        role, place = self.chooser.choice([user, user, SHARED_ROLE]), self.chooser.choice(PLACES)
        self.give(user, role, place)
        self.give(other, self.chooser.choice([other, SHARED_ROLE]), elsewhere := self.chooser.choice(PLACES))
        if change == "revoke_root" or (change in ("delete_user", "change_password") and self.chooser.random() < 0.5):
            self.auth("UserGrantRole", user=user, role="root")
        self.open_some(Session(self, user), self.chooser.choice(PLACES) if change == "revoke_root" else place, 5)
        self.open_some(Session(self, user, has_certificate=True), place, 2)
        self.open_some(Session(self, other, has_certificate=self.chooser.random() < 0.3), elsewhere, 2)
        return user, role, place

    def run_step(self, change: str, is_idle: bool) -> bool:
        """Returns whether the change has ended a call."""
        getattr(self, change)(*self.prepare(change))
        self.step += 1
        if not is_idle:
            self.write_step()
        for member in self.members:
            self.catch_up(member)
        for call in self.calls:
            call.session.forget()
        self.calls.sort(key=lambda call: KINDS.index(type(call)))
        if is_idle:
            for call in self.calls:
                with self.blaming(call, change):
                    call.await_end()
            self.write_step()
        has_ended, kept = False, []
        for call in self.calls:
            with self.blaming(call, change):
                has_access = call.compare()
                has_ended |= not has_access
                if has_access and call.is_lasting and self.chooser.random() < OPEN_MAX / len(self.calls):
                    kept.append(call)
                    continue
                if has_access:
                    call.finish()
            call.close()
        for session in {call.session for call in self.calls} - {call.session for call in kept}:
            session.forget()
            if session.certificate:
                session.client.close()
        self.calls = kept
        return has_ended

    def run(self, changes: list[str], idle_share: float = 0.5) -> None:
        """Repeats each change until it has ended a call."""
        pending = list(changes)
        while pending:
            change = pending.pop(self.chooser.randrange(len(pending)))
            if not self.run_step(change, self.chooser.random() < idle_share):
                pending.append(change)
                check(self.step < 10 * len(changes), "%s ends nothing" % change)
