#!/usr/bin/env python3
"""Replay recorded conversations with an etcd v3 server, and say where the answers differ.

Needs grpcio and protobuf. README.md beside this file describes the format. The output is TAP.

    vectors.py replay --server 'rusd --data-dir {data} ...' [-j N] [-k WORD] FILE.json | FILE.list ...
    vectors.py record --server 'etcd ...' --out DIR FILE.json ...
"""
from __future__ import annotations

import argparse, concurrent.futures, hashlib, http.client, json, os, queue, re, shlex, shutil, signal
import subprocess, sys, tempfile, threading, time
from collections.abc import Callable, Collection, Iterable
from typing import Any

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from node import PATIENCE, SLOW_DISK, alive, check, children_of, free_ports, wait_until             # noqa: E402

HERE = os.path.dirname(os.path.abspath(__file__))
PLACE = (" --data-dir {data} --listen-client-urls http://127.0.0.1:{client} --advertise-client-urls http://127.0.0.1:{client}"
         " --listen-peer-urls http://127.0.0.1:{peer} --initial-advertise-peer-urls http://127.0.0.1:{peer}"
         " --initial-cluster default=http://127.0.0.1:{peer}")
# A timed conversation makes several writes before a lease expires.  On a shared disk, a single fsync can take longer than that.
TIMED_FLAGS = ["--unsafe-no-fsync"]
# URLs of a port of the server's own, the first three right, the others odd: whatever a server makes of them, it calls nobody else.
EXTRA = ["http://127.0.0.1:%d", "http://localhost:%d", "https://127.0.0.1:%d", "http://127.0.0.1:%d?a=b", "http://127.0.0.1:%d/", "http://127.0.0.1:%d/a", "127.0.0.1:%d",
         "tcp://127.0.0.1:%d", "http//127.0.0.1:%d", "HTTP://127.0.0.1:%d", " http://127.0.0.1:%d", "http://127.0.0.1:%d ", "http://127.0.0.1:%d#a", "http://u:p@127.0.0.1:%d",
         "http://[::ffff:127.0.0.1]:%d", "http://127.0.0.1:%d,", "http://127.0.0.1:0%d", "http:127.0.0.1:%d", "http:///127.0.0.1:%d", "http://127.0.0.1:%d?",
         "\"http://127.0.0.1:%d\""]
PAGES = concurrent.futures.ThreadPoolExecutor(16)             # HTTP requests that a scenario starts and joins later
SCALARS = {"int64": 3, "uint64": 4, "int32": 5, "bool": 8, "string": 9, "bytes": 12, "uint32": 13}
ENUMS = {
    "etcdserverpb.RangeRequest.SortOrder": ["NONE", "ASCEND", "DESCEND"],
    "etcdserverpb.RangeRequest.SortTarget": ["KEY", "VERSION", "CREATE", "MOD", "VALUE"],
    "etcdserverpb.Compare.CompareResult": ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"],
    "etcdserverpb.Compare.CompareTarget": ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"],
    "etcdserverpb.WatchCreateRequest.FilterType": ["NOPUT", "NODELETE"],
    "mvccpb.Event.EventType": ["PUT", "DELETE"],
    "etcdserverpb.AlarmRequest.AlarmAction": ["GET", "ACTIVATE", "DEACTIVATE"],
    "etcdserverpb.DowngradeRequest.DowngradeAction": ["VALIDATE", "ENABLE", "CANCEL"],
    "etcdserverpb.AlarmType": ["NONE", "NOSPACE", "CORRUPT"],
    "authpb.Permission.Type": ["READ", "WRITE", "READWRITE"],
    "grpc.health.v1.HealthCheckResponse.ServingStatus": ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"],
}
# Reply fields whose value is the server's own choice. NAMED: the same value keeps the same name in a scenario.
NAMED = {"cluster_id", "member_id", "memberID", "leader", "token", "hash", "Member.ID"}
ANY = {"raft_term", "raftTerm", "raftIndex", "raftAppliedIndex", "dbSize", "dbSizeInUse", "version", "storageVersion",
       "etcdserver", "etcdcluster", "storage"}

UNORDERED = {"LeaseTimeToLiveResponse.keys"}      # lists that come in no particular order: compared sorted


# ---- messages, from the field table ---------------------------------------------------------------------------

def load_types(tsv: str) -> tuple[dict[str, Any], dict[tuple[str, str], list[str]]]:
    """Build message classes from etcd-fields.tsv. Returns {full name: class} and {(message, field): enum names}."""
    rows, names = [], []
    for line in open(tsv):
        line = line.rstrip("\n")
        if line.startswith("# messages without fields:"):
            names += line.split(":", 1)[1].split()
        elif line and not line.startswith("#"):
            rows.append(line.split("\t"))
            names.append(rows[-1][0])
    rows = [r for r in rows if "google.protobuf.Any" not in r[3]]
    fd = {}
    enums, files = {}, {}
    for full in dict.fromkeys(names):
        pkg, name = full.rsplit(".", 1)
        f = files.setdefault(pkg, descriptor_pb2.FileDescriptorProto(name=pkg + ".proto", package=pkg, syntax="proto3"))
        fd[full] = f.message_type.add(name=name)
    deps = {p: set() for p in files}
    for msg, num, field, typ, label in rows:
        m, pkg = fd[msg], msg.rsplit(".", 1)[0]
        f = m.field.add(name=field, number=int(num), label=3 if label == "repeated" else 1)
        if typ.startswith("map<"):
            key, val = typ[4:-1].split(",")
            entry = m.nested_type.add(name=field.title() + "Entry")
            entry.options.map_entry = True
            entry.field.add(name="key", number=1, label=1, type=SCALARS[key])
            entry.field.add(name="value", number=2, label=1, type=11, type_name="." + val)
            f.type, f.type_name, f.label = 11, ".%s.%s" % (msg, entry.name), 3
        elif typ in SCALARS:
            f.type = SCALARS[typ]
        elif typ in ENUMS:
            f.type = 5
            enums[(msg, field)] = ENUMS[typ]
        else:
            f.type, f.type_name = 11, "." + typ
            deps[pkg].add(typ.rsplit(".", 1)[0])
        if label.startswith("oneof "):
            one = label[6:]
            known = [o.name for o in m.oneof_decl]
            if one not in known:
                m.oneof_decl.add(name=one)
                known.append(one)
            f.oneof_index = known.index(one)
    pool, done = descriptor_pool.DescriptorPool(), set()

    def add(pkg: str) -> None:
        if pkg in done:
            return
        done.add(pkg)
        for d in sorted(deps[pkg] - {pkg}):
            add(d)
            files[pkg].dependency.append(d + ".proto")
        pool.Add(files[pkg])
    for pkg in files:
        add(pkg)
    get = getattr(message_factory, "GetMessageClass", None) or message_factory.MessageFactory(pool).GetPrototype
    return {n: get(pool.FindMessageTypeByName(n)) for n in fd}, enums


def load_methods(tsv: str) -> tuple[dict[str, tuple[str, str, str, str]], dict[str, str]]:
    """Path, request, reply and kind of each method, and where it is in the JSON gateway."""
    out, routes = {}, {}
    for line in open(tsv):
        if not line.startswith("#"):
            service, method, path, req, rep, kind, route = line.rstrip("\n").split("\t")[:7]
            name = service.split(".")[-1] + "/" + method
            out[name], routes[name] = (path, req, rep, kind), route.split(";")[0]
    return out, routes


TYPES, ENUM_FIELDS = load_types(os.path.join(HERE, "etcd-fields.tsv"))
METHODS, ROUTES = load_methods(os.path.join(HERE, "etcd-methods.tsv"))


class Names:
    """Values that the server chose (ids, tokens, hashes) and the $names that a scenario gives them."""

    def __init__(self) -> None:
        self.value, self.name, self.count = {}, {}, 0

    def bind(self, name: str, value: str) -> None:
        self.value[name], self.name[value] = value, name

    def of(self, value: Any) -> Any:
        if value in (0, "", b"", None, "0"):
            return value
        key = str(value)
        if key not in self.name:
            self.count += 1
            self.bind("$%d" % self.count, key)
        return self.name[key]


def fill(text: str, names: Names, known: bool = False) -> str:
    """Text with the $names in it replaced by their values.  A name without one stays as it is, or is an error if all have to be known."""
    return re.sub(r"\$\w+", lambda m: names.value[m[0]] if known else names.value.get(m[0], m[0]), text)


def to_bytes(v: str | dict[str, Any], names: Names) -> bytes:
    if isinstance(v, dict):                                   # {"repeat": ["x", 1000]}
        return v["repeat"][0].encode("latin-1") * v["repeat"][1]
    if v.startswith("$") and v in names.value:
        v = names.value[v]
    return v.encode("latin-1")


def is_repeated(field: Any) -> bool:
    """Debian's protobuf has only the label, and current ones have none."""
    return field.is_repeated if hasattr(field, "is_repeated") else field.label == field.LABEL_REPEATED


def to_message(cls: type[Any], src: dict[str, Any], names: Names) -> Any:
    """JSON object to message. Bytes are text of one character a byte; enums go by name; $names are looked up."""
    msg = cls()
    d = msg.DESCRIPTOR
    for field, v in src.items():
        f = d.fields_by_name[field]
        enum = ENUM_FIELDS.get((d.full_name, field))

        def scalar(x: Any) -> Any:
            if enum:
                return enum.index(x) if isinstance(x, str) else x
            if f.type == f.TYPE_BYTES:
                return to_bytes(x, names)
            if isinstance(x, str) and x.startswith("$"):
                x = names.value[x]
            if f.type == f.TYPE_STRING:
                return x
            return bool(x) if f.type == f.TYPE_BOOL else int(x)
        if f.type == f.TYPE_MESSAGE:
            sub = TYPES[f.message_type.full_name]
            if is_repeated(f):
                getattr(msg, field).extend(to_message(sub, x, names) for x in v)
            else:
                getattr(msg, field).CopyFrom(to_message(sub, v, names))
        elif is_repeated(f):
            getattr(msg, field).extend(scalar(x) for x in v)
        else:
            setattr(msg, field, scalar(v))
    return msg


def own_choice(field: str, value: object) -> bool:
    """A reply field that every server fills as it likes. A key's version is a number, a server's has a dot."""
    return field in ANY and (field != "version" or "." in str(value))


def from_message(msg: Any, names: Names, loose: Collection[str] = ()) -> dict[str, Any]:
    """Message to JSON object: default values left out, the server's own choices replaced by $names or '*'."""
    out, d = {}, msg.DESCRIPTOR
    for f, v in msg.ListFields():
        enum = ENUM_FIELDS.get((d.full_name, f.name))

        def one(x: Any) -> Any:
            if f.name in loose:
                return "*"
            if f.type == f.TYPE_MESSAGE:
                return from_message(x, names, loose)
            if enum:
                return enum[x] if 0 <= x < len(enum) else x
            if own_choice(f.name, x):
                return "*"
            if f.name == "errors":                            # protobuf's text form: blanks as it likes
                return re.sub(r"\d{7,}", lambda m: names.of(m.group()), " ".join(x.split()))
            if f.name in NAMED or "%s.%s" % (d.name, f.name) in NAMED or str(x) in names.name and len(str(x)) > 6:
                return names.of(x)
            if f.type == f.TYPE_BYTES:
                return "sha256:%s:%d" % (hashlib.sha256(x).hexdigest()[:16], len(x)) if len(x) > 256 else x.decode("latin-1")
            return x
        if is_repeated(f) and f.type == f.TYPE_MESSAGE and f.message_type.GetOptions().map_entry:
            out[f.name] = {k: from_message(v[k], names, loose) for k in sorted(v)}
        elif is_repeated(f):
            out[f.name] = [one(x) for x in (sorted(v) if "%s.%s" % (d.name, f.name) in UNORDERED else v)]
        else:
            out[f.name] = one(v)
    return out


def from_json(v: Any, names: Names, loose: Collection[str] = (), key: str = "") -> Any:
    """The same for the JSON of the gateway and the HTTP pages."""
    if isinstance(v, list):
        return [from_json(x, names, loose, key) for x in v]
    if key in loose:
        return "*"
    if isinstance(v, dict):
        return {k: from_json(x, names, loose, k) for k, x in v.items()}
    if own_choice(key, v):
        return "*"
    return names.of(v) if key in NAMED or str(v) in names.name and len(str(v)) > 6 else v


# ---- a server under test --------------------------------------------------------------------------------------

def named_urls(peer: int, extra: int) -> dict[str, str]:
    return {"$url": "http://127.0.0.1:%d" % peer, **{"$extra%d" % i: url % extra for i, url in enumerate(EXTRA)}}


def channel_to(port: int) -> grpc.Channel:
    """Connects first, for the same reason as Client.connect()."""
    channel = grpc.insecure_channel("127.0.0.1:%d" % port, options=[
        ("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1), ("grpc.enable_retries", 0),
        ("grpc.use_local_subchannel_pool", 1)])
    grpc.channel_ready_future(channel).result(PATIENCE)
    return channel


def ends(process: subprocess.Popen[bytes], seconds: float) -> bool:
    """Whether it ends within this time."""
    try:
        process.wait(seconds)
        return True
    except subprocess.TimeoutExpired:
        return False


class Server:
    """If the caller provides the directory, the data and the server log stay there."""

    def __init__(self, command: str, flags: Iterable[str], log: str | None, directory: str | None = None) -> None:
        self.dir, self.is_temporary = directory or tempfile.mkdtemp(prefix="vectors."), directory is None
        self.proc = self.channel = None
        self.client, self.peer, self.extra = free_ports(3)    # extra: a port for the scenario's flags
        place = {"client": self.client, "peer": self.peer, "extra": self.extra, "data": self.dir + "/data"}
        self.argv = [a.format(**place) for a in shlex.split(command) + list(flags)]
        self.log = open(log or self.dir + "/log", "ab")
        try:
            self.start()
        except BaseException:
            self.remove()
            raise

    def start(self) -> None:
        self.proc = subprocess.Popen(self.argv, stdout=self.log, stderr=self.log, stdin=subprocess.DEVNULL)
        end = time.time() + SLOW_DISK
        while True:
            try:
                c = http.client.HTTPConnection("127.0.0.1", self.client, timeout=2)
                c.request("GET", "/health")
                ready = re.search(rb'"true"|ALARM', c.getresponse().read())
            except (OSError, http.client.HTTPException):
                ready = False
            if ready:
                break
            if self.proc.poll() is not None or time.time() > end:
                with open(self.log.name, errors="replace") as log:
                    raise RuntimeError("the server did not become healthy (status %s): %s; command: %s" % (
                        self.proc.poll(), " | ".join(log.read().splitlines()[-3:]), " ".join(self.argv)))
            self.gone(0.03)
        self.channel = channel_to(self.client)

    def names(self) -> dict[str, str]:
        """What requests may name before an answer has told it."""
        return named_urls(self.peer, self.extra)

    def present(self, answer: Any) -> None:
        """Changes an answer (a message, or what JSON stands for) to what it is compared as: not at all."""

    def gone(self, seconds: float) -> bool:
        """Whether the server ends within this time."""
        return ends(self.proc, seconds)

    def processes(self) -> list[subprocess.Popen[bytes]]:
        return [self.proc]

    def stop(self, sig: int = signal.SIGTERM) -> None:
        if self.channel:
            self.channel.close()
        if self.proc and self.proc.poll() is None:
            self.proc.send_signal(sig)
            try:
                self.proc.wait(SLOW_DISK)
            except subprocess.TimeoutExpired:
                self.proc.kill()
                self.proc.wait()

    def remove(self) -> None:
        family = children_of(self.proc.pid) if self.proc and self.proc.poll() is None else []
        self.stop(signal.SIGKILL)
        wait_until(lambda: not any(map(alive, family)), "all processes of the server end")
        self.log.close()
        if self.is_temporary:
            shutil.rmtree(self.dir, ignore_errors=True)


class WatchOrder:
    """What holds on every watch stream: revisions grow; the events of one revision of a watch come in one message, or in
    fragments if that was asked for; fragments follow one another, and only the last one is unmarked."""

    def __init__(self) -> None:
        self.last, self.unfinished, self.fragments = {}, None, False

    def complaint(self, msg: Any) -> str | None:
        """Take the next message in; what is wrong with it, or None."""
        wid, revs = msg.watch_id, [e.kv.mod_revision for e in msg.events]
        before, self.unfinished = self.unfinished, wid if msg.fragment else None
        if before is not None and (before != wid or not revs):
            return "watch %d: a message between the fragments of watch %d" % (wid, before)
        if msg.fragment and not self.fragments:
            return "watch %d: a fragment that was not asked for" % wid
        if msg.created or msg.canceled:
            self.last.pop(wid, None)
        if not revs:
            return None
        last, self.last[wid] = self.last.get(wid, 0), revs[-1]
        if revs != sorted(revs) or revs[0] < last or revs[0] == last and before is None:
            return "watch %d: revisions %s after %d" % (wid, revs, last)
        if msg.header.revision < revs[-1]:
            return "watch %d: header revision %d with an event of %d" % (wid, msg.header.revision, revs[-1])
        return None


class Stream:
    """A stream of a call: what the server sends is queued by a thread of its own."""

    def __init__(self, server: Server, call: str, metadata: list[tuple[str, str]], first: Any = None, unread: bool = False) -> None:
        path, req, rep, kind = METHODS[call]
        self.req, self.kind = TYPES[req], kind
        self.out, self.inbox, self.tail = queue.Queue(), queue.Queue(), None
        ser, des = self.req.SerializeToString, TYPES[rep].FromString
        if kind == "server":
            self.call = server.channel.unary_stream(path, ser, des)(first, metadata=metadata)
        else:
            self.call = server.channel.stream_stream(path, ser, des)(iter(self.out.get, None), metadata=metadata)
        self.order, self.reader = WatchOrder(), threading.Thread(target=self.read, daemon=True)
        if not unread:
            self.reader.start()

    def read(self) -> None:
        try:
            for msg in self.call:
                self.inbox.put(msg)
            self.inbox.put({"code": "OK"})
        except grpc.RpcError as e:
            self.inbox.put({"code": e.code().name, "message": e.details()})

    def send(self, msg: Any) -> None:
        if msg.DESCRIPTOR.name == "WatchRequest" and msg.create_request.fragment:
            self.order.fragments = True
        self.out.put(msg)

    def get(self, timeout: float) -> Any:
        if self.reader.ident is None:
            self.reader.start()
        try:
            return self.inbox.get(timeout=max(timeout, 0.001))
        except queue.Empty:
            return None


# ---- steps ------------------------------------------------------------------------------------------------------

def begin(server: Server, step: dict[str, Any], names: Names) -> Any:
    """Send a unary call; its answer is for finish() to wait for."""
    if step["call"].startswith("/"):                          # a method that does not exist
        path, message, parse = step["call"], b"", None
    else:
        path, req, rep, _ = METHODS[step["call"]]
        message, parse = to_message(TYPES[req], step.get("send", {}), names).SerializeToString(), TYPES[rep].FromString
    message += step.get("extra", "").encode("latin-1")
    meta = [(k, fill(v, names)) for k, v in step.get("metadata", {}).items()]
    return server.channel.unary_unary(path, None, parse).future(
        message, metadata=meta, timeout=step.get("timeout", PATIENCE),
        compression=grpc.Compression[step["compress"]] if "compress" in step else None)


def finish(server: Server, call: Any, step: dict[str, Any], names: Names) -> dict[str, Any]:
    try:
        reply = call.result(step.get("quiet"))
        if isinstance(reply, dict):                           # a page
            return reply
    except (grpc.FutureTimeoutError, concurrent.futures.TimeoutError):
        if "quiet" not in step:
            raise
        return {"pending": True}
    except grpc.FutureCancelledError:
        return {"code": "CANCELLED"}
    except grpc.RpcError as e:
        got = {"code": e.code().name}
        if step.get("text", True):
            got["message"] = e.details()
        return got
    server.present(reply)
    for name, field in step.get("let", {}).items():
        v = reply
        for part in field.split("."):
            v = v[int(part)] if part.isdigit() else getattr(v, part)
        names.bind("$" + name, v.decode("latin-1") if isinstance(v, bytes) else str(v))
    shown = from_message(reply, names, step.get("loose", ()))
    for field in step.get("unordered", ()):
        shown.get(field, []).sort(key=json.dumps)
    return {"code": "OK", "reply": shown}


def flatten(msg: Any, names: Names, loose: Collection[str]) -> list[dict[str, Any]]:
    """A response as items that do not depend on how the server cut its events or keys into responses."""
    whole = from_message(msg, names, loose)
    if msg.DESCRIPTOR.name == "RangeStreamResponse":
        rest = whole.get("range_response", {})
        return rest.pop("kvs", []) + ([rest] if rest else [])
    events = whole.pop("events", [])
    if msg.DESCRIPTOR.name != "WatchResponse":
        return [whole]
    if not events:
        if not (msg.created or msg.canceled):
            whole["progress"] = True
        return [whole]
    return [{"watch_id": whole.get("watch_id", 0), "event": e} for e in events]


def framing(parts: list[Any]) -> dict[str, Any]:
    """What has to hold of a snapshot stream, whatever the file in it is."""
    data, left = b"".join(p.blob for p in parts[:-1]), 0
    countdown = parts[-1].remaining_bytes == 0
    for p in reversed(parts[:-1]):
        countdown = countdown and p.remaining_bytes == left
        left += len(p.blob)
    return {"countdown": countdown, "chunks of 32 KiB": all(len(p.blob) == 32768 for p in parts[:-2]),
            "digest": parts[-1].blob == hashlib.sha256(data).digest(), "length % 512": (len(data) + 32) % 512,
            "version": "*" if all("." in p.version for p in parts) else parts[0].version}


def receive(stream: Stream, step: dict[str, Any], names: Names) -> dict[str, Any]:
    """recv: {"items": n} waits for n items; "quiet": seconds asks for silence; "end": true waits for the status."""
    want, items, parts = step["recv"], [], []
    if "quiet" in want:
        msg = stream.get(want["quiet"])
        return {"items": [] if msg is None else ["unexpected: %s" % msg]}
    end = time.time() + want.get("timeout", PATIENCE)
    while want.get("end") or len(items) < want["items"]:
        msg = stream.get(end - time.time())
        if msg is None:
            items.append("nothing more came")
            break
        if isinstance(msg, dict):
            if parts:
                items.append(framing(parts))
            if not step.get("text", True):
                msg.pop("message", None)
            return {"items": items, "end": msg} if items else {"end": msg}
        if msg.DESCRIPTOR.name == "SnapshotResponse":
            parts.append(msg)
            continue
        items += flatten(msg, names, step.get("loose", ()))
        if msg.DESCRIPTOR.name == "WatchResponse":
            wrong = stream.order.complaint(msg)
            if wrong:
                items.append(wrong)
            if len(msg.events) > 1 and msg.ByteSize() >= want.get("below", 1 << 40):
                items.append("%d events in a message of %d bytes" % (len(msg.events), msg.ByteSize()))
    if want.get("sorted", True):
        items.sort(key=lambda i: i.get("watch_id", 0) if isinstance(i, dict) else 1 << 62)
    return {"items": items}


def chunks(response: http.client.HTTPResponse, n: int) -> list[bytes]:
    """n chunks of a chunked answer, blank ones not counted: some clients take each chunk for one JSON document."""
    out = []
    while len(out) < n:
        piece = response.read1(1 << 20)
        if not piece:
            break
        if piece.strip():
            out.append(piece)
    return out


def page(server: Server, step: dict[str, Any], names: Names) -> dict[str, Any]:
    verb, path = step["http"].split(" ", 1)
    body = step.get("body")
    if body is not None and not isinstance(body, str):
        body = json.dumps(body)
    if body:
        body = fill(body, names, known=True)
    port = getattr(server, step.get("port", "client"))
    c = http.client.HTTPConnection("127.0.0.1", port, timeout=step.get("timeout", PATIENCE))
    headers = {k: fill(v, names) for k, v in step.get("headers", {}).items()}
    c.request(verb, path, body if body is None else body.encode(), headers)
    r = c.getresponse()
    several = "lines" in step or "chunks" in step
    if "chunks" in step:
        lines = chunks(r, step["chunks"])
    else:
        lines = [r.readline() for _ in range(step["lines"])] if "lines" in step else [r.read()]
    raw = b"".join(lines).decode("utf-8", "replace")
    c.close()
    got = {"status": r.status}
    for h in step.get("show", ["content-type"]):
        got[h] = r.getheader(h)
    if "has" in step:
        got["has"] = [x for x in step["has"] if re.search("^" + re.escape(x), raw, re.M)]
    elif step.get("text", True):
        if step.get("sort"):
            raw = "\n".join(sorted(raw.split("\n")))
        try:
            parsed = [json.loads(x) for x in lines if x.strip()] if several else json.loads(raw)
            server.present(parsed)
            for name, field in step.get("let", {}).items() if r.status == 200 else ():
                v = parsed
                for part in field.split("."):
                    v = v[int(part)] if part.isdigit() else v[part]
                names.bind("$" + name, str(v))
            got["body"] = from_json(parsed, names, step.get("loose", ()))
            for field in step.get("unordered", ()):
                got["body"].get(field, []).sort(key=json.dumps)
        except ValueError:
            got["body"] = raw
    return got


def same(want: Any, got: Any) -> bool:
    if want == "*":
        return got not in (None, 0, "", [])
    if isinstance(want, dict) and isinstance(got, dict):
        return want.keys() == got.keys() and all(same(v, got[k]) for k, v in want.items())
    if isinstance(want, list) and isinstance(got, list):
        return len(want) == len(got) and all(map(same, want, got))
    return want == got


def start(server: Server, step: dict[str, Any], names: Names) -> Any:
    """Later steps rely on the key of a waiting lock or campaign, and a slow disk may take longer than any "quiet" to write it."""
    def revision() -> int:
        return begin(server, {"call": "KV/Range", "send": {"key": "-", "serializable": True}}, names).result().header.revision
    queues = step.get("call") in ("Lock/Lock", "Election/Campaign") or "/lock/lock" in step.get("http", "")
    before = revision() if queues else 0
    call = PAGES.submit(page, server, step, names) if "http" in step else begin(server, step, names)
    call.is_under_way = lambda: not queues or call.done() or revision() > before
    return call


def perform(server: Server, streams: dict[str, Any], step: dict[str, Any], names: Names) -> dict[str, Any] | None:
    if "at" in step:
        server = server.places[step["at"]]
    if "do" in step:
        getattr(server, step["do"])()
    elif "restart" in step:
        server.stop(getattr(signal, step["restart"]))
        server.start()
    elif "sleep" in step:
        if server.gone(step["sleep"]):
            raise RuntimeError("the server ended by itself")
    elif "open" in step:
        meta = [(k, fill(v, names)) for k, v in step.get("metadata", {}).items()]
        first = to_message(TYPES[METHODS[step["call"]][1]], step.get("send", {}), names)
        streams[step["open"]] = Stream(server, step["call"], meta, first, step.get("unread", False))
    elif "recv" in step:
        return receive(streams[step["stream"]], step, names)
    elif "send" in step and "stream" in step:
        s = streams[step["stream"]]
        s.send(to_message(s.req, step["send"], names))
    elif "close" in step:
        streams[step["close"]].out.put(None)
    elif "cancel" in step:
        s = streams[step["cancel"]]
        getattr(s, "call", s).cancel()
    elif "start" in step:
        streams[step["start"]] = start(server, step, names)
    elif "join" in step:
        if "quiet" in step:
            wait_until(streams[step["join"]].is_under_way, "the waiter's key is written")
        return finish(server, streams[step["join"]], step, names)
    elif "http" in step:
        return page(server, step, names)
    elif "call" in step:
        for _ in range(step.get("times", 1) - 1):
            finish(server, begin(server, step, names), step, names)
        return finish(server, begin(server, step, names), step, names)
    return None


def run(scenario: dict[str, Any], serve: Callable[[list[str]], Any], recording: bool = False,
        keep_going: bool = False) -> tuple[list[dict[str, Any] | None], list[tuple[int, str]]]:
    """One scenario against a fresh server, which serve(flags) starts. Returns the answers seen, and the differences to those
    recorded: (number of the step, text)."""
    names, streams, seen, diffs = Names(), {}, [], []
    server = None
    try:
        server = serve(scenario.get("flags", []) + TIMED_FLAGS * ("timed" in scenario))
        for name, value in server.names().items():
            names.bind(name, value)
        for i, step in enumerate(scenario["steps"]):
            if "within" in step and recording:
                server.gone(step["within"])
            end = time.time() + step.get("timeout", PATIENCE)
            while True:
                got = perform(server, streams, step, names)
                if recording or got is None or same(step.get("expect"), got) or "within" not in step or time.time() > end:
                    break
                server.gone(0.05)
            seen.append(got)
            if recording and "items" in step.get("recv", {}):     # other servers cut their messages elsewhere
                items = got.get("items", [])
                if len(items) != step["recv"]["items"] or any(isinstance(x, str) for x in items):
                    diffs.append((i + 1, "asked for %d items, got %s" % (step["recv"]["items"], json.dumps(got)[:400])))
            if not recording and got is not None and not same(step.get("expect"), got):
                diffs.append((i + 1, "%s\n      expected %s\n      got      %s" % (
                    json.dumps({k: v for k, v in step.items() if k != "expect"})[:400],
                    json.dumps(step.get("expect")), json.dumps(got))))
                if not keep_going:
                    break
    except Exception as e:                                    # a server that dies fails its scenario, not the run
        diffs.append((len(seen) + 1, "%s: %s" % (type(e).__name__, e)))
        if recording:
            raise
    finally:
        if server:
            server.remove()
        for stream in streams.values():
            if isinstance(stream, Stream):
                stream.out.put(None)                          # ends grpc's sender thread
    return seen, diffs


def load(files: Iterable[str]) -> list[dict[str, Any]]:
    """The scenarios of files and lists of them, by name."""
    found, paths = [], []
    for path in files:
        if path.endswith(".list"):                            # names of files beside it
            paths += [os.path.join(os.path.dirname(path), name) for name in open(path).read().split()]
        else:
            paths.append(path)
    for path in paths:
        s = json.load(open(path))
        s.setdefault("name", os.path.splitext(os.path.basename(path))[0])
        found.append(s)
    return sorted(found, key=lambda s: s["name"])


def listed(*lists: str) -> list[dict[str, Any]]:
    return load(os.path.join(HERE, name) for name in lists)


def describe(diffs: Iterable[tuple[int, str]]) -> str:
    """Number 0 stands for no particular step."""
    return "\n".join(("step %d: " % number if number else "") + text for number, text in diffs)


def require_same(diffs: list[tuple[int, str]]) -> None:
    check(not diffs, describe(diffs))


def explain(diffs: Iterable[tuple[int, str]]) -> None:
    """Prints differences as TAP comments."""
    print("\n".join("# " + line for line in describe(diffs).split("\n")), flush=True)


def write(path: str, scenario: dict[str, Any]) -> None:
    with open(path, "w") as f:
        head = {k: v for k, v in scenario.items() if k != "steps"}
        f.write("{" + "".join("%s: %s,\n " % (json.dumps(k), json.dumps(v)) for k, v in head.items()))
        f.write('"steps": [\n  ' + ",\n  ".join(json.dumps(s) for s in scenario["steps"]) + "\n ]}\n")


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("verb", choices=["replay", "record"])
    p.add_argument("--server", required=True, help="command line; {client}, {peer} (ports) and {data} (directory) are filled in")
    p.add_argument("--out", help="record: directory for the recorded files")
    p.add_argument("--log", help="append what the server prints to this file")
    p.add_argument("-j", type=int, default=2, help="scenarios side by side")
    p.add_argument("-k", default="", help="only scenarios whose name contains this")
    p.add_argument("--keep-going", action="store_true", help="go on in a scenario after a difference")
    p.add_argument("--seconds", type=float, default=1e9, help="begin no further scenario after this time")
    p.add_argument("files", nargs="+")
    args = p.parse_args()
    end = time.time() + args.seconds
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    todo = [s for s in load(args.files) if args.k in s["name"]]

    def one(scenario: dict[str, Any]) -> tuple[list[dict[str, Any] | None] | None, list[tuple[int, str]] | None]:
        if time.time() >= end:
            return None, None
        return run(scenario, lambda flags: Server(args.server, flags, args.log), args.verb == "record", args.keep_going)
    passed = failed = skipped = 0
    with concurrent.futures.ThreadPoolExecutor(args.j) as pool:
        for s, (seen, diffs) in zip(todo, pool.map(one, todo)):
            if seen is None:
                skipped += 1
                continue
            if args.verb == "record":
                for step, got in zip(s["steps"], seen):
                    step.pop("expect", None)
                    if got is not None:
                        step["expect"] = got
                write(os.path.join(args.out, s["name"].replace("/", "-") + ".json"), s)
            if diffs:
                failed += 1
                print("not ok %d - %s (%s)" % (passed + failed, s["name"], " ".join(s.get("rules", []))))
                explain(diffs)
            else:
                passed += 1
                print("ok %d - %s" % (passed + failed, s["name"]), flush=True)
    print("1..%d" % (passed + failed))
    print("# %d passed, %d failed" % (passed, failed) + (", %d not begun" % skipped if skipped else ""))
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main())
