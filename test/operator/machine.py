"""One machine: its addresses, its service configuration, its mounted volume and its server.

test/operator/machine.py
"""
from __future__ import annotations

import base64
import http.client
import json
import os
import random
import re
import time
from dataclasses import dataclass, field
from typing import Any

from copies import end_in
from node import Node, kill_together

PASSWORD = "secret"
STORAGE = "it's $storage"      # a printed command must quote it
REQUEST_TIMEOUT = 3.0
RECOVERED = "recovered the WAL"
# A member without a leader does not respond.  A leader's hash check quotes the response of one that waits.
STARTED = RECOVERED + r'|waiting to start(?!\\")'

Keyspace = dict[bytes, tuple[bytes, int, int, int]]     # value, mod_revision, create_revision and version


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def replace_file(path: str, text: str) -> None:
    """A running server never sees half of it."""
    with open(path + ".new", "w") as f:
        f.write(text)
    os.rename(path + ".new", path)


@dataclass
class Volume:
    """What the operator knows about a data directory.  It moves with the directory."""
    history: str | None = None              # the last one that its server reported
    may_fork: bool = False                  # a new history here is expected: see "Excuses" in the README
    repeats_flag: bool = False              # its last two starts had --force-new-cluster
    signs: dict[str, set[int]] | None = None    # if it bootstrapped despite signs of an earlier cluster: the writes behind each
    may_only_join: bool = False             # it bootstrapped with --allow-bootstrap=false, as a late founder may
    peers: set[str] = field(default_factory=set)    # the peer URLs in its member list at its last write
    owed: set[int] = field(default_factory=set)     # the writes that its automatic restore had to reach
    target: int | None = None               # the revision at which that restore had to stop
    target_after: int = 0                   # the number of the last write before that restore
    restored_after: int | None = None       # the same for any restore, until the client has resumed
    forced_from: str | None = None          # the history that was to be forced, likewise


@dataclass
class Item:
    revision: int
    value: bytes


class Machine(Node):
    def __init__(self, name: str, program: str, top: str, scheme: str) -> None:
        os.makedirs(os.path.join(top, "logs", name))
        super().__init__(program, directory=os.path.join(top, "logs", name), start=False)
        self.name = name
        self.data = os.path.join(top, STORAGE, name)
        self.url = "%s://127.0.0.1:%d" % (scheme, self.peer)
        self.settings: dict[str, Any] = {}
        self.has_config_file = False
        self.members_file: str | None = None        # replaces --initial-cluster
        self.certificate = "good"                   # the kind in its files
        self.key = "right"                          # for an encrypted bucket
        self.term = 0                               # in the response to the last put
        self.copies_to: str | None = None           # the destination of its --archive-command
        self.was_compacted = False                  # the revision of the last call
        self.is_stopping = False
        self.volume = Volume()
        self.unmounted: list[tuple[str, Volume]] = []
        self.early_copy: tuple[str, Volume] | None = None       # from before the peer key
        self.reverted_until = 0                     # the length of the server log when that copy last ran
        self.running_settings: dict[str, Any] = {}
        self.launched_at = 0.0
        self.launched_after = 0                     # the number of the last write before that
        self.first_ack_at: float | None = None      # of this process
        self.first_line = 0                         # of this process in the server log
        self.is_ready = False
        self.token: str | None = None
        # It is kept open because each new connection makes the server fork.
        self.connection = http.client.HTTPConnection("127.0.0.1", self.client, timeout=REQUEST_TIMEOUT)

    # ---- the server ----

    def argv(self) -> list[str]:
        client = "http://" + self.endpoint
        settings = {"data-dir": self.data, "listen-client-urls": client, "advertise-client-urls": client,
                    "listen-peer-urls": self.url, "initial-advertise-peer-urls": self.url, **self.settings}
        if self.members_file and not self.is_etcd:
            settings["members-file"] = self.members_file
            del settings["initial-cluster"]
        if self.is_etcd:
            settings = {k: v for k, v in settings.items() if re.match("name|data-dir|listen-|advertise-|initial-|heartbeat-|election-|unsafe-", k)}
            settings["initial-cluster-state"] = "new"
        elif self.has_config_file:
            path = os.path.join(self.directory, "config.json")
            if tls := {k.removeprefix("peer-"): settings.pop(k) for k in list(settings) if k.startswith("peer-")}:
                settings["peer-transport-security"] = tls
            with open(path, "w") as f:
                json.dump(settings, f)
            return [self.program, "--config-file", path, *self.flags]
        return [self.program, *("--%s=%s" % (k, str(v).lower() if isinstance(v, bool) else v) for k, v in settings.items()), *self.flags]

    def set_list(self, members: str) -> None:
        self.settings["initial-cluster"] = members
        if self.members_file:
            replace_file(self.members_file, members.replace(",", "\n") + "\n")
            self.running_settings["initial-cluster"] = members

    def launch(self) -> None:
        self.set_list(self.settings["initial-cluster"])
        self.is_stopping = False
        self.first_line, self.running_settings = len(self.log()), dict(self.settings)
        self.launched_at, self.first_ack_at, self.is_ready, self.token = time.monotonic(), None, False, None
        self.connection.close()
        super().launch()

    def crash(self) -> None:
        if self.is_running:
            kill_together([self], random.Random(0))

    @property
    def is_etcd(self) -> bool:
        return self.program == "etcd"

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    @property
    def is_empty(self) -> bool:
        return not os.path.exists(os.path.join(self.data, "member"))

    @property
    def is_reachable(self) -> bool:
        """Whether its peers can count on a response."""
        return self.is_running and not self.is_stopping and self.certificate == "good" and "listen-peer-urls" not in self.running_settings

    def has_store(self) -> bool:
        """Whether its last start found or created one."""
        return not self.is_empty and re.findall(STARTED, "\n".join(self.recent_log()))[-1:] == [RECOVERED]

    def recent_log(self) -> list[str]:
        return self.log()[self.first_line:]

    # ---- requests: None means that there was no successful response ----

    def request(self, path: str, body: dict[str, Any] | None = None, token: str | None = None) -> tuple[int, str]:
        if not self.is_running:
            return 0, ""
        try:
            self.connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body).encode(),
                                    {"Authorization": token} if token else {})
            response = self.connection.getresponse()
            return response.status, response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException):
            self.connection.close()
            return 0, ""

    def call(self, method: str, **body: Any) -> dict[str, Any] | None:
        """Logs in if the server asks for it.  Until a server is ready, it would let the request wait."""
        self.is_ready = self.is_ready or self.is_running and any("ready to serve client requests" in line for line in self.recent_log())
        if not self.is_ready:
            return None
        status, text = self.request("/v3/" + method, body, self.token)
        if status != 200 and re.search("user name is empty|auth token|revision of auth store|permission denied|not enabled", text):
            status, text = self.request("/v3/auth/authenticate", {"name": "root", "password": PASSWORD})
            self.token = json.loads(text)["token"] if status == 200 else None
            status, text = self.request("/v3/" + method, body, self.token)
        self.was_compacted = status != 200 and "has been compacted" in text
        return json.loads(text) if status == 200 else None

    def status(self) -> dict[str, Any]:
        return self.call("maintenance/status", warnings=True) or {}

    def responds(self) -> bool:
        return self.request("/livez")[0] != 0

    def is_leader(self) -> bool:
        """Uses the server log, because a leader is not ready while it sends its first snapshots."""
        return self.is_running and re.findall(r"became (\w+)", "\n".join(self.recent_log()))[-1:] == ["leader"]

    def has_leader(self) -> bool:
        return "leader" in self.status()

    def is_ok(self) -> bool:
        status = self.status()
        return "leader" in status and "errors" not in status

    def conditions(self) -> str:
        self.connection.close()         # the server may have restarted its processes since the last request
        status, text = self.request("/conditions")
        return text if status == 200 else ""

    def reports(self, names: str) -> bool:
        """Whether it has a condition whose name matches the pattern."""
        return bool(re.search(r'^rusd_condition\{condition="(%s)"\} 1' % names, self.request("/metrics")[1], re.M))

    def history(self) -> str | None:
        if self.is_etcd:
            return "etcd"
        cluster = self.status().get("header", {}).get("cluster_id")
        found = cluster and re.search(r'^rusd_history_info\{history_id="(\w\w+)"', self.request("/metrics")[1], re.M)
        return "%x/%s" % (int(cluster), found.group(1)) if found else None

    def archived_revision(self) -> int:
        """A member cannot read what its command has copied, so the files speak for it."""
        if self.copies_to:
            history, status = self.history(), self.status()
            index, revision = end_in(self.copies_to, int(history.partition("/")[2], 16)) if history and status else (0, 0)
            # The revision in a part may lag behind its last writes.
            return int(status["header"]["revision"]) if index and index >= int(status["raftAppliedIndex"]) else revision
        found = re.search(r"^rusd_archive_revision (\S+)", self.request("/metrics")[1], re.M)
        return int(float(found[1])) if found else 0

    def members(self) -> dict[str, dict[str, Any]]:
        """By peer URL."""
        return {member["peerURLs"][0]: member for member in (self.call("cluster/member/list") or {}).get("members", [])}

    def put(self, key: bytes, value: bytes) -> int | None:
        """Returns the revision."""
        response = self.call("kv/put", key=encoded(key), value=encoded(value))
        self.term = int(response["header"]["raft_term"]) if response else 0
        return response and int(response["header"]["revision"])

    def accepts_anonymous_put(self) -> bool:
        return self.request("/v3/kv/put", {"key": encoded(b"anonymous")})[0] == 200

    def keyspace(self, revision: int) -> Keyspace | None:
        response = self.call("kv/range", key=encoded(b"\0"), range_end=encoded(b"\0"), revision=revision, serializable=True)
        return response and {base64.b64decode(kv["key"]): (base64.b64decode(kv.get("value", "")), int(kv["mod_revision"]), int(kv["create_revision"]),
                                                           int(kv["version"])) for kv in response.get("kvs", [])}

    def store(self, serializable: bool = False) -> dict[int, Item] | None:
        """The numbered writes that it serves."""
        response = self.call("kv/range", key=encoded(b"w/"), range_end=encoded(b"w0"), serializable=serializable)
        return response and {int(base64.b64decode(kv["key"])[2:]): Item(int(kv["mod_revision"]), base64.b64decode(kv["value"]))
                             for kv in response.get("kvs", [])}


class Witness(Node):
    def __init__(self, program: str, top: str, scheme: str) -> None:
        os.makedirs(os.path.join(top, "logs", "witness"))
        super().__init__(program, directory=os.path.join(top, "logs", "witness"), start=False)
        self.data = os.path.join(top, STORAGE, "witness")
        self.url = "%s://%s" % (scheme, self.endpoint)

    def argv(self) -> list[str]:
        return [self.program, "--data-dir", self.data, "--listen-client-urls", self.url, *self.flags]
