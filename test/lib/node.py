"""A server under test: rusd or etcd, one node, on free ports and a directory of its own.

Every test that starts servers uses this: a Node is stopped by its process id whatever happens (use
it in a with statement), what it printed is kept until the test is over, and no wait is for a fixed
time: wait_until polls a condition, with a generous limit.

test/lib/node.py
"""
from __future__ import annotations

import contextlib
import errno
import http.client
import os
import queue
import random
import re
import shutil
import signal
import socket
import ssl
import stat
import subprocess
import sys
import tempfile
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, TypeVar

from filtered import keep_inspectable

TOP = os.path.realpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", ".."))
# For what needs a module of Debian, or runs as a user who cannot read build/venv.
DEBIAN_PYTHON = "/usr/bin/python3"
sys.path.insert(0, os.path.join(TOP, "test", "conformance"))

# Where a script starts a test in the background it ignores what a terminal sends, and so would all that the test starts and interrupts.
if threading.current_thread() is threading.main_thread():
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)
    if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:       # nohup: this test goes on without its terminal.  What it starts inherits no handler
        signal.signal(signal.SIGHUP, lambda *_: None)

keep_inspectable()

# Seconds to wait for anything that must happen.  Every other limit for a hanging test is a multiple of it.
PATIENCE = float(os.environ.get("TEST_TIMEOUT") or 60)
SLOW_DISK = 2 * PATIENCE        # for a start or an end, for which a new node waits for the disk some forty times
KEPT_OPEN = 10 * PATIENCE       # for a stream, which a test may leave unread while it does other things
# Extends the request timeout of a single node beyond PATIENCE.
SLOW_WRITES = "--election-timeout=50000"
# Environments for Node.  Servers also inherit the variable, so setting it to 0 runs any test pooled (make check-pooled).
POOLED = {"RUSD_MAX_DEDICATED_BACKENDS": "0"}
DEDICATED = {"RUSD_MAX_DEDICATED_BACKENDS": "65536"}
_tick = threading.Event()       # never set: only waited on
T = TypeVar("T")


class Failure(Exception):
    """What the test found."""


def missing(tool: str) -> None:
    """Skips the test.  In CI, this fails it."""
    import pytest
    pytest.skip("%s is not installed" % tool)


def wait_until(condition: Callable[[], T | None], what: str, limit: float = PATIENCE, every: float | None = None) -> T:
    """Polls until condition() is true and returns its value; a Failure after limit seconds.

    Unless `every` fixes the pause between polls, it grows with the wait, because most polls make the server fork.
    """
    began = time.monotonic()
    while True:
        value = condition()
        if value:
            return value
        waited = time.monotonic() - began
        if waited > limit:
            raise Failure("waited %g s in vain: %s" % (limit, what))
        _tick.wait(min(max(waited / 10, 0.005), 0.1) if every is None else every)


def longer(ask: Callable[[float], T], least: float) -> Callable[[], T]:
    """For wait_until(): asks with a time-out of as many seconds as have passed since the beginning.  On a busy machine each attempt may need more
    than `least`, and who gives up and begins anew only gives it more to do."""
    began = time.monotonic()
    return lambda: ask(max(least, time.monotonic() - began))


_reserved = []


def reserve(port: int) -> bool:
    """Among all tests that run, for this process's next few hundred: a server that is down for a while finds its port free when it returns."""
    name = socket.socket(socket.AF_UNIX)
    try:
        name.bind("\0rusd-test-port-%d" % port)
    except OSError:
        name.close()
        return False
    _reserved.append(name)
    if len(_reserved) > 400:
        _reserved.pop(0).close()
    return True


def free_ports(count: int) -> list[int]:
    """Ports below those that the kernel gives to outgoing connections, so that none of these takes one before the server does."""
    with open("/proc/sys/net/ipv4/ip_local_port_range") as f:
        top = int(f.read().split()[0])
    low, chooser, found = max(1024, top - 20000), random.Random(os.urandom(8)), []
    while len(found) < count:
        port = chooser.randrange(low, top)
        with socket.socket() as s:
            try:
                s.bind(("127.0.0.1", port))
            except OSError:
                continue
        if reserve(port):
            found.append(port)
    return found


def defined(name: str, header: str) -> str:
    """Returns the number that a header of the server defines."""
    with open(os.path.join(TOP, "src/include", header)) as f:
        found = re.search(r"define %s (\d+)" % name, f.read())
    assert found, "%s does not define %s" % (header, name)
    return found.group(1)


def children_of(pid: int) -> list[int]:
    """Process ids of the living children, in the order of their birth."""
    try:
        with open("/proc/%d/task/%d/children" % (pid, pid)) as f:
            return [int(x) for x in f.read().split()]
    except OSError:
        return []


def promised_to(pid: int) -> int:
    """Bytes that the kernel counts as promised to a process.  With vm.overcommit_memory=2 it makes no process for which it would have to promise too much."""
    with open("/proc/%d/smaps" % pid) as maps:
        return 1024 * sum(int(size) for size, flags in re.findall(r"^Size: +(\d+) kB$.*?^VmFlags:([^\n]*)", maps.read(), re.M | re.S) if " ac" in flags)


def title_of(pid: int) -> str:
    """What ps shows: 'rusd: walwriter'; empty if it is gone."""
    try:
        with open("/proc/%d/cmdline" % pid, "rb") as f:
            return f.read().replace(b"\0", b" ").decode("utf-8", "replace").strip()
    except OSError:
        return ""


def state_of(pid: int) -> str:
    """R, S, T and so on, as ps shows it.  Z is also said of a process that is not there."""
    try:
        with open("/proc/%d/stat" % pid) as f:
            return f.read().rsplit(")", 1)[1].split()[0]
    except OSError:
        return "Z"


def alive(pid: int) -> bool:
    """A process that is there and no zombie."""
    return state_of(pid) != "Z"


def without(words: list[str], flag: str) -> list[str]:
    """A command line without a flag and its value."""
    at = words.index(flag)
    return words[:at] + words[at + 2:]


class Node:
    """One server.  program is the path of rusd or etcd; flags come after those that place it.  tls: a Tls, by which it is reached at an https URL
    (its own certificate is among the flags)."""

    client_host = "127.0.0.1"
    has_small_wal = False       # see wal_environment()

    def __init__(self, program: str, flags: Iterable[str] = (), environment: dict[str, str] | None = None, directory: str | None = None,
                 start: bool = True, ports: Sequence[int] | None = None, tls: Tls | None = None) -> None:
        self.program = os.path.abspath(program) if os.sep in program else program
        self.flags, self.environment, self.tls = list(flags), dict(environment or {}), tls
        self.made = directory is None
        self.directory = directory or tempfile.mkdtemp(prefix="rusd-test.")
        self.data = os.path.join(self.directory, "data")
        # Tests fill the volumes that they mount, and a log there would lose lines.
        self.logfile = self.directory + (".log" if os.path.ismount(self.directory) else "/log")
        self.client, self.peer = ports or free_ports(2)
        self.endpoint = "127.0.0.1:%d" % self.client
        self.process = None
        if start:
            try:
                self.start()
            except BaseException:
                self.remove()
                raise

    def __enter__(self: T) -> T:
        return self

    def __exit__(self, kind: type[BaseException] | None, value: object, trace: object) -> None:
        if has_failed():
            self.explain()
        self.remove()

    def explain(self) -> None:
        """What a failure may be found by: processes, and the end of the log."""
        if self.process is not None and self.process.poll() is None:
            for pid in [self.pid] + children_of(self.pid):
                try:
                    with open("/proc/%d/wchan" % pid) as f, open("/proc/%d/stat" % pid) as g:
                        print("#   process %d: %s, state %s, waits in %s" % (pid, title_of(pid), g.read().rsplit(")", 1)[1].split()[0], f.read()))
                except OSError:
                    pass
            try:
                shown = {k: v for k, v in self.metrics().items() if re.match("rusd_(wal|root|checkpoint|slots|snapshot|result|frames|proposal)|etcd_server_(has_leader|is_leader|proposals)|etcd_debugging_mvcc_current", k)}
                print("#   metrics: " + " ".join("%s=%g" % x for x in sorted(shown.items())))
            except (OSError, http.client.HTTPException) as error:
                print("#   no metrics: %s" % error)
        print("#   the end of what the server printed:")
        for line in self.log()[-25:]:
            print("#   " + line[:400])

    def argv(self) -> list[str]:
        client, peer = "http%s://127.0.0.1:%d" % ("s" if self.tls else "", self.client), "http://127.0.0.1:%d" % self.peer
        return [self.program, "--data-dir", self.data, "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default=" + peer] + self.flags

    # ---- starting and stopping ----

    def launch(self) -> None:
        """Starts without waiting."""
        argv = self.argv()
        # The list is rusd's default.  With the flag, each first start would listen for an earlier cluster for over a second.
        if os.path.basename(self.program) == "rusd" and argv == Node.argv(self) and not re.search("name|initial-|discovery|config-file", " ".join([*map(str, self.flags), *self.environment]), re.I):
            argv = without(argv, "--initial-cluster")
        with open(self.logfile, "ab") as log:
            self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            env={**os.environ, **self.wal_environment(argv), **self.environment})

    def wal_environment(self, argv: list[str]) -> dict[str, str]:
        """Zero-filling three WAL segments is most of what a waiting test writes.  Tests with their own sizes or file systems keep the default."""
        if not self.has_small_wal or re.search("wal.segment|wal.buffers|max.request|config.file|prlimit|ulimit", str([argv, self.environment]), re.I):
            return {}
        with open("/proc/self/mounts") as mounts:
            return {} if tempfile.gettempdir() in mounts.read() else {"RUSD_WAL_SEGMENT_SIZE": "4MiB"}

    def start(self, limit: float = SLOW_DISK) -> None:
        self.launch()
        self.wait_ready(limit)

    def wait_ready(self, limit: float = SLOW_DISK) -> None:
        def ready(timeout: float) -> bool:
            if self.process.poll() is not None:
                raise Failure("the server ended with status %s: %s" % (self.process.returncode, " | ".join(self.log()[-3:])[:1000]))
            return self.healthy(timeout)
        wait_until(longer(ready, 2), "the server becomes healthy", limit)
        # A node can serve before all its processes have run, and processes() finds them by their titles.
        if self.of_kind("raft"):
            children, inherited = children_of(self.pid), title_of(self.pid)
            wait_until(lambda: not any(alive(pid) and title_of(pid) == inherited for pid in children), "all processes have their titles", limit)

    def healthy(self, timeout: float = 2) -> bool:
        try:
            status, page = self.get("/health", timeout)
            if status in (200, 503) and re.search(r'"true"|ALARM', page) is not None:
                return True
            # etcd 3.4 does not tell that it is an alarm.
            return status == 503 and '"reason"' not in page and self.metrics().get("etcd_server_has_leader") == 1
        except (OSError, http.client.HTTPException):
            return False

    @property
    def pid(self) -> int:
        return self.process.pid

    def send(self, number: int) -> None:
        self.process.send_signal(number)

    def wait(self, limit: float = SLOW_DISK) -> int:
        """Waits for its end; returns the status as subprocess gives it."""
        try:
            return self.process.wait(limit)
        except subprocess.TimeoutExpired:
            raise Failure("the server did not end within %g s" % limit) from None

    def stop(self, number: int = signal.SIGTERM, limit: float = SLOW_DISK) -> int | None:
        if self.process is None or self.process.poll() is not None:
            return None if self.process is None else self.process.returncode
        family = children_of(self.pid)
        self.send(number)
        status = self.wait(limit)
        wait_until(lambda: not any(alive(p) for p in family), "all processes of the node end")
        return status

    def remove(self) -> None:
        """Nothing is left: neither processes nor, unless the test has failed, files."""
        try:
            if self.process is not None and self.process.poll() is None:
                family = children_of(self.pid)
                self.process.kill()
                self.process.wait()
                wait_until(lambda: not any(alive(p) for p in family), "all processes of the node end")
        finally:
            problems.extend("a process has crashed: " + line for line in self.log() if CRASH.search(line))
            if self.made and not has_failed():
                shutil.rmtree(self.directory, ignore_errors=True)

    # ---- looking ----

    @property
    def stored(self) -> str:
        """The folder with the data.  A directory of an earlier version has them at its top."""
        return self.data if os.path.exists(os.path.join(self.data, "RUSD_VERSION")) else os.path.join(self.data, "member")

    def is_empty(self) -> bool:
        """Whether it has no data of rusd or etcd."""
        return not any(os.path.exists(os.path.join(self.stored, name)) for name in ("RUSD_VERSION", "snap"))

    def order_bootstrap(self) -> None:
        """Does what "rusdctl bootstrap" does."""
        os.makedirs(self.stored, mode=0o700, exist_ok=True)
        open(os.path.join(self.stored, "bootstrap"), "w").close()

    def make_earlier(self) -> None:
        """Makes the directory of this stopped node one of an earlier version: what is in the folder "member" lies beside it, and no file keeps etcd out."""
        member = self.stored
        os.remove(os.path.join(member, "wal", "log-of-rusd.wal"))
        os.rmdir(os.path.join(member, "snap"))
        for name in os.listdir(member):
            os.rename(os.path.join(member, name), os.path.join(self.data, name))
        os.rmdir(member)

    def log(self) -> list[str]:
        try:
            with open(self.logfile, errors="replace") as f:
                text = f.read()
        except OSError:
            return []
        # A running server may be in the middle of a line, and some tests parse each line as JSON.
        is_running = self.process is not None and self.process.poll() is None
        return (text[:text.rfind("\n") + 1] if is_running else text).splitlines()

    def logged(self, text: str) -> bool:
        return any(text in line for line in self.log())

    def tells(self, text: str, complaint: str) -> None:
        """The log gets a line with this text.  Another process may write it than the one that the test has just heard of."""
        wait_until(lambda: self.logged(text), complaint)

    def get(self, path: str, timeout: float = PATIENCE) -> tuple[int, str]:
        if self.tls:
            c = http.client.HTTPSConnection(self.client_host, self.client, timeout=timeout, context=self.tls.context())
        else:
            c = http.client.HTTPConnection(self.client_host, self.client, timeout=timeout)
        try:
            c.request("GET", path)
            answer = c.getresponse()
            return answer.status, answer.read().decode("utf-8", "replace")
        finally:
            c.close()

    def metrics(self, timeout: float = PATIENCE) -> dict[str, float]:
        """{name with labels: value}"""
        found = {}
        for line in self.get("/metrics", timeout)[1].splitlines():
            if line and not line.startswith("#"):
                name, _, value = line.rpartition(" ")
                found[name] = float(value)
        return found

    def processes(self) -> dict[int, str]:
        """{pid: kind} of the living children: 'raft', 'walwriter', ..., 'backend'."""
        found = {}
        for pid in children_of(self.pid):
            title = re.match(r"rusd: (\w+)", title_of(pid))
            if title and alive(pid):
                found[pid] = title.group(1)
        return found

    def of_kind(self, kind: str) -> list[int]:
        return [pid for pid, k in self.processes().items() if k == kind]

    def victims(self, kind: str) -> list[int]:
        """For faults, where "backend" means both kinds."""
        return [pid for pid, k in self.processes().items() if k == kind or (k, kind) == ("pooled", "backend")]

    def titled(self, text: str) -> list[int]:
        """The children that have this text in their title."""
        return [pid for pid in children_of(self.pid) if text in title_of(pid)]

    def cpu(self) -> float:
        """Seconds of processor time that all its processes have used, the ended ones too."""
        ticks = 0
        for pid in [self.pid] + children_of(self.pid):
            try:
                with open("/proc/%d/stat" % pid) as f:
                    fields = f.read().rsplit(")", 1)[1].split()
                ticks += int(fields[11]) + int(fields[12])
                if pid == self.pid:
                    ticks += int(fields[13]) + int(fields[14])      # children already reaped
            except OSError:
                pass
        return ticks / os.sysconf("SC_CLK_TCK")

    # ---- injection points (builds with INJECT=1) ----

    def inject(self, text: str) -> None:
        """Lines point=action[:count]; what is not named is off.  They are in force when this returns, unless the postmaster stands still."""
        path = os.path.join(self.stored, "inject")
        with open(path + ".part", "w") as f:
            f.write(text + "\n")
        os.rename(path + ".part", path + ".new")
        if self.process is not None and self.process.poll() is None:
            self.send(signal.SIGUSR2)
            wait_until(lambda: not os.path.exists(path + ".new") or self.process.poll() is not None or state_of(self.pid) in "TZ",
                       "the postmaster takes the injections")

    def is_held(self) -> bool:
        """Whether a process waits at an injection point, or has waited there since the last inject()."""
        return os.path.exists(os.path.join(self.stored, "inject.waits"))


def wait_bootstrapped(*nodes: Node) -> None:
    """Waits until all members of a new cluster have applied the entries that it writes by itself.

    A member serves once its own attributes are applied.  Those of other members, the feature level and the history ID may follow.
    The history ID comes last.  etcd and releases without one are not waited for.
    """
    if not all("rusd_history_info" in node.get("/metrics")[1] for node in nodes):
        return

    def committed(node: Node) -> float | None:
        metrics = node.metrics()
        has_id = any(re.match('rusd_history_info{history_id="(?!0")', name) for name in metrics)
        return metrics["etcd_server_proposals_committed_total"] if has_id else None
    last = max(wait_until(lambda node=node: committed(node), "a new cluster gets its history ID") for node in nodes)
    for node in nodes:
        wait_until(lambda node=node: node.metrics()["etcd_server_proposals_applied_total"] >= last, "all members apply the first entries")


# ---- failures ----

# What the logs of all nodes so far tell of processes that have crashed by themselves.  Clients seldom notice it.  Tests kill by other signals.
# A sanitizer ends its process without a signal.
CRASH = re.compile("(?:ended|terminated) by a signal.*(Segmentation|Abort|Bus error|Illegal|Floating|Bad system call)|sandbox denied|could not enter the sandbox|ERROR: AddressSanitizer|: runtime error: ")
# A line of rusd_witness or of the server log, in either format.  It may only count suppressed lines.
DENIAL = re.compile(r"sandbox denied a system call(: |.*(syscall|lines)\W+)\d")
# Why the running test fails: such log lines, and FAILED once pytest has seen a failure.
problems: list[str] = []
FAILED = "the test has failed"


def denials_under(directory: str | os.PathLike[str]) -> list[str]:
    """Returns the sandbox denials in all text files below a directory, because a server may log anywhere."""
    found = []
    for folder, _, names in os.walk(directory):
        for path in (os.path.join(folder, name) for name in names):
            with contextlib.suppress(OSError):
                if not stat.S_ISREG(os.lstat(path).st_mode):
                    continue
                with open(path, errors="replace") as f:
                    if b"\0" not in os.pread(f.fileno(), 512, 0):
                        found += ["%s: %s" % (path, line.strip()) for line in f if DENIAL.search(line)]
    return found


def has_failed() -> bool:
    return bool(problems) or not isinstance(sys.exc_info()[1], (type(None), KeyboardInterrupt, SystemExit, GeneratorExit))


def send(pids: Iterable[int], number: int) -> None:
    """A signal to those of them that are still there."""
    for pid in pids:
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            pass


@contextlib.contextmanager
def standing_still(*pids: int) -> Iterator[None]:
    """The processes stand still until the end of a with statement.  The node may have ended them by then, because others waited for them."""
    send(pids, signal.SIGSTOP)
    try:
        yield
    finally:
        send(pids, signal.SIGCONT)


def kill_together(nodes: Iterable[Node], chooser: random.Random) -> None:
    """SIGKILL to all processes of all of them at once, so that none sees another one go.  Returns when all have ended."""
    nodes = list(nodes)
    families = [pid for node in nodes for pid in (node.pid, *children_of(node.pid))]
    chooser.shuffle(families)
    send(families, signal.SIGKILL)
    for node in nodes:
        node.wait()
    wait_until(lambda: not any(alive(pid) for pid in families), "all processes of killed nodes end")


def noise(length: int, seed: int | bytes = 0) -> bytes:
    """Returns bytes that depend only on the seed, and that compression does not shorten: for tests that need pages filled."""
    return random.Random(seed).randbytes(length)


def check(condition: object, text: str) -> None:
    if not condition:
        raise Failure(text)


# ---- a client ----

class Tls:
    """What a client has to show and whom it trusts: paths of PEM files; authority None: anybody."""

    def __init__(self, authority: str | None = None, cert: str | None = None, key: str | None = None) -> None:
        self.authority, self.cert, self.key = authority, cert, key

    def context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if self.authority:
            context.load_verify_locations(self.authority)
        else:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if self.cert:
            context.load_cert_chain(self.cert, self.key)
        return context

    def credentials(self) -> Any:
        import grpc

        def content(path: str | None) -> bytes | None:
            if path is None:
                return None
            with open(path, "rb") as f:
                return f.read()
        return grpc.ssl_channel_credentials(content(self.authority), content(self.key), content(self.cert))


CONNECT_ERRORS = {errno.ECONNREFUSED, errno.ECONNRESET, errno.ECONNABORTED, errno.EPIPE, errno.ETIMEDOUT, errno.ENETUNREACH, errno.ENETDOWN,
                  errno.EHOSTUNREACH, errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT, errno.EACCES, errno.EPERM, errno.EMFILE, errno.ENFILE}


def is_stale_errno(details: str) -> bool:
    """Debian's grpc reads errno too late after connect(), so it can report any unrelated error.  It has sent nothing then."""
    found = re.fullmatch(r"failed to connect .* ipv[46]:\S+ (.*)", details)
    return found is not None and found[1] in {os.strerror(code) for code in errno.errorcode.keys() - CONNECT_ERRORS}


class Client:
    """gRPC over one connection of its own; messages are made from test/conformance/etcd-fields.tsv.  window: bytes of a stream that may be on
    their way to who does not read; else the library finds a number, of many MB at times."""

    instances: weakref.WeakSet[Client] = weakref.WeakSet()       # closed after each test, or they would connect to the next one's servers

    def __init__(self, endpoint: str, tls: Tls | None = None, window: int | None = None) -> None:
        import grpc
        import vectors
        self.grpc, self.vectors = grpc, vectors
        # min_reconnect_backoff is also the time that a connection has to come about.  Who gives up early and begins anew leaves a connection that
        # the server has to begin with all the same: on a machine with much to do all of them are late then, and it does not end.
        options = [
            ("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1), ("grpc.enable_retries", 0),
            ("grpc.use_local_subchannel_pool", 1), ("grpc.initial_reconnect_backoff_ms", 20), ("grpc.min_reconnect_backoff_ms", 20000),
            ("grpc.max_reconnect_backoff_ms", 200)]
        if window:
            options += [("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", window)]
        if tls:
            self.channel = grpc.secure_channel(endpoint, tls.credentials(), options=options)
        else:
            self.channel = grpc.insecure_channel(endpoint, options=options)
        self.stubs = {}
        self.metadata = None                        # of all calls
        Client.instances.add(self)

    def connect(self, timeout: float = PATIENCE) -> Client:
        """Waits for the connection.  Debian's grpc sometimes fails an attempt by reading errno too late, and only call() recovers from that."""
        self.grpc.channel_ready_future(self.channel).result(timeout)
        return self

    def log_in(self, user: str, password: str) -> None:
        """All calls are this user's from now on."""
        answer = self.call("Auth/Authenticate", self.message("AuthenticateRequest", name=user, password=password))
        self.metadata = (("token", answer.token),)

    def message(self, name: str, /, **fields: Any) -> Any:
        return self.vectors.TYPES["etcdserverpb." + name](**fields)

    def unary(self, method: str) -> Any:
        stub = self.stubs.get(method)
        if stub is None:
            path, req, rep, _ = self.vectors.METHODS[method]
            types = self.vectors.TYPES
            stub = self.stubs[method] = self.channel.unary_unary(path, types[req].SerializeToString, types[rep].FromString)
        return stub

    def begin(self, method: str, request: Any, timeout: float = PATIENCE) -> Any:
        """Sends a call; its result() is the answer.  method is 'KV/Put'."""
        return self.unary(method).future(request, timeout=timeout, metadata=self.metadata)

    def call(self, method: str, request: Any, timeout: float = PATIENCE) -> Any:
        """Does not use begin(), because a future starts a thread, which doubles the CPU time of a call."""
        try:
            return self.unary(method)(request, timeout=timeout, metadata=self.metadata)
        except self.grpc.RpcError as error:
            if not is_stale_errno(error.details() or ""):
                raise
        return self.connect(timeout).unary(method)(request, timeout=timeout, metadata=self.metadata)

    def stream(self, method: str, request: Any, timeout: float = KEPT_OPEN, metadata: Sequence[tuple[str, str]] | None = None) -> Any:
        """Begins a call that is answered with many messages; what is returned iterates over them."""
        path, req, rep, _ = self.vectors.METHODS[method]
        types = self.vectors.TYPES
        return self.channel.unary_stream(path, types[req].SerializeToString, types[rep].FromString)(request, timeout=timeout, metadata=metadata or self.metadata)

    def duplex(self, method: str, metadata: Sequence[tuple[str, str]] | None = None) -> tuple[Callable[[Any], None], Any]:
        """Begins a call to which many messages are sent and answered: (function that sends one, None: no more come; the call, which iterates
        over the answers)."""
        path, req, rep, _ = self.vectors.METHODS[method]
        types, messages = self.vectors.TYPES, queue.SimpleQueue()
        call = self.channel.stream_stream(path, types[req].SerializeToString, types[rep].FromString)
        return messages.put, call(iter(messages.get, None), metadata=metadata or self.metadata)

    def put(self, key: bytes, value: bytes, timeout: float = PATIENCE) -> Any:
        return self.call("KV/Put", self.message("PutRequest", key=key, value=value), timeout)

    def range(self, key: bytes, end: bytes = b"", timeout: float = PATIENCE, **fields: Any) -> Any:
        return self.call("KV/Range", self.message("RangeRequest", key=key, range_end=end, **fields), timeout)

    def status(self, timeout: float = PATIENCE, warnings: bool = True) -> Any:
        """With `warnings`, sets rusd's field of that name, as rusdctl does.  etcd's message lacks it."""
        return self.call("Maintenance/Status", self.message("StatusRequest").FromString(b"\xc8\x3e\x01" * warnings), timeout)

    def members(self) -> dict[str, int]:
        """Returns {name: id}.  A member tells its name only after the cluster has begun to serve, so this waits until all have one."""
        def named() -> dict[str, int] | None:
            members = self.call("Cluster/MemberList", self.message("MemberListRequest")).members
            found = {m.name: m.ID for m in members}
            return found if "" not in found and len(found) == len(members) else None
        return wait_until(named, "all members have names")

    def hash(self, revision: int = 0, timeout: float = PATIENCE) -> Any:
        return self.call("Maintenance/HashKV", self.message("HashKVRequest", revision=revision), timeout)

    def close(self) -> None:
        self.channel.close()


def text_of(error: Any) -> str:
    """Versions of grpc differ in what they wrap around a reset."""
    reset = re.search(r"Received RST_STREAM with error code \d+", error.details() or "")
    return reset[0] if reset else error.details()


def error_of(call: Callable[..., Any], *arguments: Any, **named: Any) -> tuple[str, str] | None:
    """(code name, text) of a call that is to fail; None if it succeeds."""
    import grpc
    try:
        call(*arguments, **named)
        return None
    except grpc.RpcError as error:
        return error.code().name, text_of(error)


HAPPENED = ("etcdserver: member not found", "etcdserver: Peer URLs already exists", "etcdserver: can only promote a learner member")


def change_members(client: Client, method: str, request: Any) -> None:
    """Asks for a change again and again until it has happened.  An attempt that was answered too late may have made it; then the next one is refused."""
    tried = []

    def happens() -> bool:
        error = error_of(client.call, "Cluster/" + method, request)
        if error is None or error[1] in HAPPENED:
            return error is None or bool(tried)
        tried.append(error)
        return False
    wait_until(happens, "%s succeeds" % method)
