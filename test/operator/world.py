"""The machines and storage of one run, and the record of what was acknowledged.

test/operator/world.py
"""
from __future__ import annotations

import contextlib
import os
import shlex
import signal
import subprocess
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import TypeVar

from bucket import REMOTE, Bucket
from copies import writes_in
from machine import PASSWORD, STORAGE, Machine, Volume, Witness, replace_file
from node import PATIENCE, SLOW_DISK, Failure, children_of, free_ports, standing_still, wait_until
from plan import MACHINES
from renewals import Certificates

EXIT_USAGE = 128
ELECTION_TIMEOUT_MS = 300
SETTLE_SECONDS = 4.0            # how long the operator watches a cluster that does not recover
ARCHIVE_TIMEOUT_S = 1
# From doc/reference/backup.md, without the syncs.
ARCHIVE_COMMAND = "test -f {0}/%f || {{ cp %p {0}/.%f.$$ && mv {0}/.%f.$$ {0}/%f; }}"
TARGET_FLAGS = {"restore-to-revision", "restore-to-time"}

T = TypeVar("T")


@dataclass
class Options:
    programs: str               # the directory with rusd and its tools
    old_server: str | None
    slowdown: int               # multiplies the election timeout and the operator's waits
    patience: float = PATIENCE  # seconds for something that must happen


@dataclass
class Write:
    machine: Machine
    history: str | None
    revision: int
    term: int
    token: str | None = None    # the client's JWT at that time


@dataclass
class Mark:
    """An archived state to which a recovery target can return."""
    flags: dict[str, str]       # each way to name it
    revision: int
    writes: set[int]
    history: str
    is_certain: bool = True     # the archive has had no outside change since
    is_passed: bool = False     # a later write was seen to restore
    used: dict[str, Volume] = field(default_factory=dict)   # by flag: the seed that has restored with it
    spent: set[str] = field(default_factory=set)            # the flags whose restored cluster was seen to archive

    def flag_of(self, machine: Machine) -> str | None:
        return next((flag for flag, value in self.flags.items() if machine.running_settings.get(flag) == value), None)


class World:
    def __init__(self, options: Options, setup: dict[str, str], top: str) -> None:
        self.options, self.setup, self.top = options, setup, top
        self.storage, self.scratch = os.path.join(top, STORAGE), os.path.join(top, "scratch")
        os.makedirs(self.storage)
        os.makedirs(self.scratch)
        self.server = os.path.join(options.programs, "rusd")
        self.jwt_key = os.path.join(self.scratch, "jwt.key")
        replace_file(self.jwt_key, "a key that all clusters of a run share")
        scheme = "https" if "tls" in setup else "http"
        self.certificates = Certificates(self.scratch) if "tls" in setup else None
        self.witness = Witness(os.path.join(options.programs, "rusd_witness"), top, scheme)
        if self.certificates:
            self.witness.flags = ["--%s=%s" % pair for pair in self.certificates.install("witness", "good").items()]
        self.machines = {name: Machine(name, self.server, top, scheme) for name in [*MACHINES, "lab", "standby", "staging", "proof"]}
        self.production = [self.machines[name] for name in MACHINES]
        self.lab, self.standby = self.machines["lab"], self.machines["standby"]
        self.staging, self.proof = self.machines["staging"], self.machines["proof"]
        self.proof.data = os.path.join(self.scratch, "proof")       # it must not count as a copy of any write
        self.stranger = Machine("stranger", self.server, top, "http")
        self.stranger.data = os.path.join(self.scratch, "stranger")
        # An empty machine then replaces a voter only after "member remove".
        self.vets_machines = "password" in setup and not {"tls", "trusted-network"} & setup.keys()
        self.bucket = Bucket(self.archive("0"), self.scratch, setup["archive"] == "crypt") if setup.get("archive") in ("bucket", "crypt") else None
        self.destination = self.archive("0") if setup.get("archive") == "command" else None
        self.unused_url = "%s://127.0.0.1:%d" % (scheme, free_ports(1)[0])
        self.began, self.count = time.monotonic(), 0

        self.intended = MACHINES[:int(setup["members"])]    # the last list that the operator declared
        self.last: Machine | None = None                    # of the previous step
        self.snapshot: str | None = None
        self.snapshot_source: tuple[str | None, str] | None = None      # its history, and the archive that has the WAL after it
        self.volume_copies: dict[Machine, tuple[str, Volume]] = {}
        self.copied_after = 0                               # the number of the last write that they can have
        self.follower: Follower | None = None
        self.messages: list[tuple[Machine | None, str]] = []    # command output that the operator has not acted on
        self.lines_read = dict.fromkeys(self.machines, 0)       # of each server log, by the operator

        self.acknowledged: dict[int, Write] = {}
        self.given_up: set[int] = set()                     # writes whose last copy the operator deleted unprompted
        self.is_expected: dict[str, bool] = {}              # by history, in order of appearance
        self.launch_signs: dict[Machine, list[Sign]] = {}   # of empty machines that may yet bootstrap
        self.restorable: dict[str, tuple[int, set[str]]] = {}   # by archive: a revision, and the files at that time
        self.changed_at: float | None = None                # the last outside change to an archive
        self.proven: tuple[Machine, int] | None = None      # a member's revision, which the last copy of its archive has restored
        self.whole_since: dict[Machine, tuple[int, float | None]] = {}      # the length of its log at its first such proof, and changed_at
        self.was_read: tuple[str | None, set[str]] | None = None        # the history and its member IDs at the last read-archive
        self.directories: set[str] = set()                  # of the bucket, at the last check
        self.in_bucket: set[int] = set()                    # the writes that it was last seen to restore
        self.owed: set[int] = set()                         # those that no choice or target may have given up since
        self.mark: Mark | None = None
        self.standby_is_rewound = False                     # by a recovery target
        self.has_wrong_clock = False
        self.owners: set[str] = set()                       # the histories that it was seen to restore
        self.superseded: set[str] = set()                   # those that were stopped while it restored another
        self.has_short_window = False                       # retention may have deleted files
        self.has_broken_archive = False                     # by a lifecycle rule, damage or a wrong key
        self.forced_again: set[str] = set()                 # the histories that a repeated --force-new-cluster began
        self.has_overridden = False                         # the operator has forced, restored or undone a takeover
        self.first_restores: dict[str, int] = {}            # by cluster: the number of the last write before its first member's restore
        self.has_rot = False
        self.has_switched = False                           # to the standby, or tried to
        self.promoted_at: int | None = None                 # the standby's revision at its first promotion
        self.seen_on_standby = 0                            # the highest revision that it has acknowledged since the last follow
        self.accepted_commands = 0
        self.pasted: list[tuple[Machine | None, str]] = []      # printed commands that have had an effect, and where
        for machine in self.machines.values():
            self.configure(machine)

    def may_repeat(self, seen: int, revision: int) -> bool:
        """A skip by a distance does not pass a lost history that has skipped as often."""
        distance = int(self.setup.get("revision-skip", 0))
        return distance > 0 and 0 < revision // distance <= seen // distance

    def configure(self, machine: Machine) -> None:
        timeout, is_production = ELECTION_TIMEOUT_MS * self.options.slowdown, machine in self.production
        names = [machine.name] if not is_production else sorted({*self.intended, machine.name})
        machine.settings = {
            "name": machine.name, "initial-cluster": self.listed(names), "initial-cluster-token": "first",
            "initial-cluster-state": self.setup["state"] if is_production else "new",
            "heartbeat-interval": timeout // 5, "election-timeout": timeout, "unsafe-no-fsync": True, "bcrypt-cost": 4,
            "wal-segment-size": "1MiB", "wal-keep-size": "1MiB", "max-request-bytes": 250000, "snapshot-catchup-entries": 1,
            "checkpoint-interval": "1s", "shared-buffers": "32MiB", "max-connections": 100}
        self.install_certificate(machine, "good")
        if "jwt" in self.setup:
            machine.settings["auth-token"] = "jwt,sign-method=HS256,ttl=1h,priv-key=" + self.jwt_key
        if "revision-skip" in self.setup:
            machine.settings["revision-skip"] = self.setup["revision-skip"]
        if "retention" in self.setup:
            machine.settings["auto-compaction-retention"] = self.setup["retention"]
        if not is_production:
            return
        if "members-file" in self.setup:
            machine.members_file = os.path.join(machine.directory, "members")
            machine.settings["shutdown-quorum-wait"] = 5 * 10**9 if "config" in self.setup else "5s"
        machine.has_config_file = "config" in self.setup
        if "strict-security" in self.setup:
            machine.settings["strict-security"] = True
        if "hash-check" in self.setup:
            machine.settings["corrupt-check-time"] = 10**9 if "config" in self.setup else "1s"
        if "slow-transfer" in self.setup:
            machine.settings["snapshot-transfer-rate"] = 300000
        if "password" in self.setup:
            path, source = os.path.join(self.top, "password"), self.setup["password"]
            with open(path, "w") as f:
                f.write(PASSWORD + "\n")
            machine.environment = {"variable": {"ETCD_ROOT_PASSWORD": PASSWORD}, "file-variable": {"ETCD_ROOT_PASSWORD_FILE": path}}.get(source, {})
            machine.flags = ["--root-password-file", path] * (source == "flag") + ["--peer-client-cert-auth=false"] * ("trusted-network" in self.setup)
            if source == "config":
                machine.settings["root-password-file"] = path
        if "archive" in self.setup:
            self.configure_archive(machine)

    def configure_archive(self, machine: Machine) -> None:
        machine.settings.update({"archive-timeout": "%ds" % ARCHIVE_TIMEOUT_S, "backup-interval": "24h", "backup-keep": 2})
        if "small-backlog" in self.setup:
            machine.settings["archive-keep-size"] = 64 << 20
        if "snap-db" in self.setup:
            machine.settings["snap-db-interval"] = "2s"
        if self.destination:
            machine.settings.update({"archive-command": ARCHIVE_COMMAND.format(shlex.quote(self.destination)), "backup-keep": 0})
            machine.copies_to = self.destination
            return
        if not self.bucket:
            machine.settings["archive-dir"] = self.archive("0")
            return
        machine.settings.update({"archive-remote": REMOTE, "rclone-program": str(self.bucket.program)})
        machine.environment = {**machine.environment, **self.bucket.configure(machine.name)}
        if "auto-restore" in self.setup:
            machine.settings["restore-from-archive"] = True

    def install_certificate(self, machine: Machine, kind: str) -> None:
        if self.certificates:
            machine.certificate = kind
            machine.settings.update({"peer-" + flag: path for flag, path in self.certificates.install(machine.name, kind).items()})

    def forget_signs(self, machine: Machine) -> None:
        """The machine and its peers may no longer see each other."""
        self.launch_signs = {m: [s for s in signs if s.peer is None or machine not in (m, s.peer)] for m, signs in self.launch_signs.items()}

    def archive(self, name: str) -> str:
        path = os.path.join(self.storage, "archive-" + name)
        os.makedirs(path, exist_ok=True)
        return path

    def archive_of(self, machine: Machine) -> str:
        return self.bucket.path if self.bucket else self.destination or (machine.running_settings or machine.settings)["archive-dir"]

    def idle_archive(self) -> contextlib.AbstractContextManager[None]:
        return self.bucket.idle() if self.bucket else contextlib.nullcontext()

    def note_archive_change(self) -> None:
        self.changed_at = time.monotonic()
        self.owners, self.superseded, self.owed = set(), set(), set()
        if self.mark:
            self.mark.is_certain = False

    def forget_archived(self) -> None:
        """The archive may no longer show what it had."""
        self.note_archive_change()
        self.in_bucket = set()
        self.launch_signs = {m: [s for s in signs if s.peer] for m, signs in self.launch_signs.items()}

    def listed(self, names: Iterable[str]) -> str:
        """A machine that was given another member's volume has that member's name."""
        return ",".join("%s=%s" % (self.machines[n].settings.get("name", n), self.machines[n].url) for n in names)

    def next_number(self) -> int:
        self.count += 1
        return self.count

    def new_path(self, kind: str) -> str:
        return os.path.join(self.storage, "%s-%d" % (kind, self.next_number()))

    def note(self, text: str) -> None:
        with open(os.path.join(self.top, "logs", "operator"), "a") as f:
            f.write("%s %5.1f %s\n" % (time.strftime("%T", time.gmtime()), time.monotonic() - self.began, text))

    def running(self) -> list[Machine]:
        return [machine for machine in self.production if machine.is_running]

    def serving(self) -> list[Machine]:
        return [machine for machine in self.running() if machine.has_leader()]

    def watch(self, condition: Callable[[], object], seconds: float = SETTLE_SECONDS, every: float = 0.15) -> bool:
        """Returns whether it has happened.  A verdict may depend on that only after options.patience."""
        with contextlib.suppress(Failure):
            return bool(wait_until(condition, "", seconds * self.options.slowdown, every=every))
        return False

    def obtain(self, request: Callable[[], T | None], what: str) -> T:
        """For a request that can only time out."""
        return wait_until(request, what, PATIENCE * self.options.slowdown)

    def ctl_argv(self, endpoints: list[Machine], *words: str) -> list[str]:
        login = ["--user=root:" + PASSWORD] * ("password" in self.setup and bool(endpoints))
        # Commands on directories get an endpoint too, so that nothing ever uses the default one.
        return [os.path.join(self.options.programs, "rusdctl"), "--endpoints=" + ",".join(m.endpoint for m in endpoints or [self.lab]), *login, *words]

    def run_ctl(self, endpoints: list[Machine], *words: str, environment: dict[str, str] | None) -> subprocess.CompletedProcess[str]:
        argv = self.ctl_argv(endpoints, *words)
        # These run in the shell into which their advice is pasted.
        if not endpoints:
            environment = {**(environment or {}), "ETCDCTL_ENDPOINTS": argv.pop(1).partition("=")[2]}
        done = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, errors="replace", timeout=5 * SLOW_DISK, cwd=self.scratch, env={**os.environ, **(environment or {})})
        self.note("    rusdctl %s: status %d: %s" % (" ".join(words), done.returncode, done.stdout.strip()[-600:]))
        return done

    def run_shell(self, command: str, user: str = "operator") -> subprocess.CompletedProcess[str]:
        """The shell has the operator's credentials, and an endpoint so that nothing ever uses the default one."""
        environment = {**os.environ, "ETCDCTL_ENDPOINTS": self.lab.endpoint,
                       "PATH": self.options.programs + ":" + os.environ["PATH"]}
        if self.bucket:
            environment |= self.bucket.configure(user, path=os.path.join(self.scratch, "copy") if user == "proof" else None)
        if "password" in self.setup:
            environment["ETCDCTL_USER"] = "root:" + PASSWORD
        done = subprocess.run(["bash", "-c", command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, errors="replace", timeout=5 * SLOW_DISK, cwd=self.scratch, env=environment)
        self.note("    $ %s: status %d: %s" % (command, done.returncode, done.stdout.strip()[-600:]))
        return done

    def heed(self, done: subprocess.CompletedProcess[str], about: Machine | None) -> subprocess.CompletedProcess[str]:
        """The operator keeps the output of a failure as advice."""
        self.accepted_commands += done.returncode == 0
        if done.returncode not in (0, EXIT_USAGE):
            self.messages.append((about, done.stdout))
        return done

    def ctl(self, endpoints: list[Machine], *words: str, about: Machine | None = None) -> subprocess.CompletedProcess[str]:
        return self.heed(self.run_ctl(endpoints, *words, environment=self.bucket and self.bucket.configure("operator")), about)

    def frozen(self) -> contextlib.AbstractContextManager[None]:
        """Keeps the servers from moving a write between files during a search."""
        return standing_still(*(pid for m in self.machines.values() if m.is_running for pid in (m.pid, *children_of(m.pid))))

    def missing(self) -> set[int]:
        return set(self.acknowledged) - self.given_up - writes_in(self.storage)

    def close(self) -> None:
        if self.follower:
            self.follower.close()
        for machine in self.machines.values():
            machine.crash()
        self.witness.stop(signal.SIGKILL)
        if self.bucket:
            self.bucket.await_uploads()


@dataclass
class Sign:
    """Evidence of an earlier cluster that an empty machine can see."""
    text: str
    writes: set[int]
    peer: Machine | None = None


class Follower:
    """A running "rusdctl follow".  It gets a terminal because it then reports every second."""

    def __init__(self, argv: list[str], directory: str) -> None:
        self.terminal, other_end = os.openpty()
        os.set_blocking(self.terminal, False)
        self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=other_end, stderr=other_end, cwd=directory)
        os.close(other_end)
        self.text = ""

    def output(self) -> str:
        with contextlib.suppress(OSError):          # EAGAIN, or EIO after its end
            while chunk := os.read(self.terminal, 65536):
                self.text += chunk.decode(errors="replace")
        return self.text

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.terminal)
