"""The steps of a plan.  Each public method of Operator is one, and does nothing where it cannot apply.

A step that is given a `printed` command runs that instead of its own.

test/operator/actions.py
"""
from __future__ import annotations

import contextlib
import copy
import itertools
import os
import random
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import archives
import invariants
from bucket import REMOTE, files_in
from copies import INTACT, ROTTEN, writes_in
from machine import STARTED, Keyspace, Machine, Volume, Witness, encoded
from node import PATIENCE
from printed import PLACEHOLDER, Printed, commands_in
from world import ARCHIVE_TIMEOUT_S, EXIT_USAGE, TARGET_FLAGS, Follower, Mark, World

FLOOD_WRITES, FLOOD_BYTES = 16, 200000      # enough to recycle the retained WAL
# Steps that are allowed while a server of the older version runs, whose faults are known.
SAFE_WITH_OLD = ("write", "stop", "crash", "start", "flood", "snapshot", "start-old")
MACHINE_ARGUMENTS = {"declare": 0, "move": 2, "copy-token": 2, "update": 2}      # how many words name a machine, if not one
SHORT_INTERVAL_S, SHORT_KEEP = 4, 3         # a backup schedule that a run outlasts
CLOCK_OFFSETS_S = {"ahead": 3 * 86400, "behind": -3 * 86400}
AGED_PARTS = 10                             # more than the newest ones, which each check reads
BUSY_STARTING = "all members are empty|reading --archive-remote|looking for the members"


class Operator:
    def __init__(self, world: World) -> None:
        self.world = world

    def perform(self, step: str) -> None:
        """A word that names a machine is passed as one.  So are "leader", and "same" for the previous one."""
        world = self.world
        verb, *words = step.split()
        world.note(step)
        invariants.observe(world)
        if re.search("archive|audit|outlast|lifecycle|schedule|damage|^age", step) and "archive" not in world.setup:
            return
        if verb in ("stage", "key") and not world.bucket:
            return
        if verb in ("mark", "target") and "auto-restore" not in world.setup:
            return
        if "witness" in verb and "witness" not in world.setup:
            return
        if verb not in SAFE_WITH_OLD and any(m.program not in (world.server, "etcd") for m in world.running()):
            return
        machines = {**world.machines, "same": world.last, "leader": self._leader() if "leader" in words else None}
        count = MACHINE_ARGUMENTS.get(verb, 1)
        arguments = [machines.get(word, word) for word in words[:count]] + words[count:]
        if None in arguments:
            return
        if arguments and isinstance(arguments[0], Machine):
            world.last = arguments[0]
        getattr(self, verb.replace("-", "_"))(*arguments)

    def _leader(self) -> Machine | None:
        def leaders() -> list[Machine]:
            return [m for m in self.world.running() if m.is_leader()]
        self.world.watch(leaders, 10)
        invariants.observe(self.world)
        return next(iter(leaders()), None)

    def _ask_cluster(self, *words: str) -> subprocess.CompletedProcess[str] | None:
        self.world.watch(lambda: self.world.serving() or not self.world.running())
        serving = [m for m in self.world.serving() if not m.is_etcd]
        return self.world.ctl(serving[:1], "--command-timeout=%ds" % (3 * self.world.options.slowdown), *words) if serving else None

    def _note_forcing(self, machine: Machine, history: str | None) -> None:
        if not machine.is_etcd:
            machine.volume.forced_from = machine.volume.forced_from or history

    def _paste(self, printed: Printed, machine: Machine | None) -> subprocess.CompletedProcess[str]:
        """On that machine."""
        world = self.world
        text = (printed.filled(DATA_DIR=machine.data) if machine else printed).text
        done = None if PLACEHOLDER.search(text) else world.run_shell(text)
        if not done or done.returncode == EXIT_USAGE or re.search("bash: |conflicting environment variable", done.stdout):
            raise invariants.Violation("bad-advice", "%s is no complete command: %s" % (text, done and done.stdout))
        if done.returncode == 0 and "Nothing set aside" not in done.stdout:
            world.pasted.append((machine, text))
        return world.heed(done, machine)

    def _on_directory(self, machine: Machine, printed: Printed | None, *words: str) -> subprocess.CompletedProcess[str]:
        return self._paste(printed, machine) if printed else self.world.ctl([], *words, "--data-dir", machine.data, about=machine)

    def _paste_online(self, printed: Printed) -> subprocess.CompletedProcess[str] | None:
        self.world.watch(lambda: self.world.serving() or not self.world.running())
        serving = [m for m in self.world.serving() if not m.is_etcd]
        return self._paste(printed.filled(OTHER_MEMBER=serving[0].endpoint), None) if serving else None

    def _member_id(self, machine: Machine | Witness) -> str | None:
        self.world.watch(lambda: self.world.serving() or not self.world.running())
        member = next((m.members().get(machine.url) for m in self.world.serving()), None)
        return member and "%x" % int(member["ID"])

    # ---- servers ----

    def boot(self) -> None:
        """Starts the first cluster."""
        world, origin = self.world, self.world.setup.get("from")
        first = [world.machines[name] for name in world.intended]
        for machine in first:
            machine.program = "etcd" if origin == "etcd" else world.options.old_server if origin else world.server
            invariants.note_signs(world, machine)
            machine.launch()
        invariants.check_started(world, first)
        assert origin == "etcd" or any(m.volume.signs is not None for m in first), "the bootstrap message has changed"
        if "witness" in world.setup:
            self.start_witness()
            self.add_witness()
        if "forbid-bootstrap" in world.setup:
            for machine in world.production:
                machine.settings["allow-bootstrap"] = False

    def start(self, machine: Machine) -> None:
        world = self.world
        self.await_exit(machine)
        # etcd on an empty volume would test etcd.
        if machine.is_running or machine.is_empty and (machine.is_etcd or machine is world.lab):
            return
        machine.program = "etcd" if machine.is_etcd else world.server
        machine.volume.repeats_flag = "force-new-cluster" in machine.settings and os.path.exists(os.path.join(machine.stored, "force-flag-used"))
        if "force-new-cluster" in machine.settings:
            machine.volume.may_fork = True
            self._note_forcing(machine, machine.volume.history)
        invariants.note_signs(world, machine)
        world.messages.clear()
        world.lines_read = {name: len(m.log()) if m.is_running or m is machine else world.lines_read[name] for name, m in world.machines.items()}
        machine.launch()
        world.watch(lambda: machine.is_etcd or not machine.is_running or re.search(STARTED, "\n".join(machine.recent_log())), PATIENCE)

    def stop(self, machine: Machine) -> None:
        """Like a service manager, it kills a server that takes long."""
        if machine.is_running:
            machine.connection.close()
            machine.process.terminate()
            self.world.watch(lambda: not machine.is_running, 2)
        self.crash(machine)

    def terminate(self, machine: Machine) -> None:
        """Begins a graceful stop, which overlaps the following steps."""
        if machine.is_etcd:
            self.stop(machine)
        elif machine.is_running and not machine.is_stopping:
            machine.is_stopping = True
            self.world.forget_signs(machine)
            machine.process.terminate()

    def await_exit(self, machine: Machine) -> None:
        if machine.is_stopping:
            invariants.check_exits(self.world, machine)
            self.crash(machine)

    def crash(self, machine: Machine) -> None:
        machine.crash()
        if self.world.bucket:
            self.world.bucket.await_uploads()
        if machine in self.world.launch_signs:
            invariants.observe(self.world)
            self.world.launch_signs.pop(machine, None)

    def settle(self) -> None:
        """Waits for an automatic restore."""
        world = self.world

        def is_busy() -> bool:
            return bool(world.running()) and all(re.search(BUSY_STARTING, machine.conditions()) for machine in world.running())
        world.watch(lambda: world.serving() or is_busy())
        world.watch(lambda: not is_busy(), PATIENCE, archives.POLL_SECONDS)

    def clock(self, machine: Machine, kind: str) -> None:
        """It takes effect at the next start."""
        machine.environment = {name: value for name, value in machine.environment.items() if name != "LD_PRELOAD"}
        if kind != "right":
            self.world.has_wrong_clock = True
            library = machine.environment["LD_PRELOAD"] = os.path.join(self.world.scratch, kind + ".so")
            if not os.path.exists(library):
                subprocess.run(["cc", "-shared", "-fPIC", "-DOFFSET_S=%d" % CLOCK_OFFSETS_S[kind], "-o", library, Path(__file__).with_name("wrongclock.c")], check=True)

    def finish_upgrade(self) -> None:
        self._ask_cluster("finish-upgrade")

    def renew(self, machine: Machine, kind: str) -> None:
        self.world.install_certificate(machine, kind)
        self.world.forget_signs(machine)

    # ---- the witness ----

    def start_witness(self) -> None:
        witness = self.world.witness
        if witness.process is None or witness.process.poll() is not None:
            witness.launch()

    def crash_witness(self) -> None:
        self.world.witness.stop(signal.SIGKILL)

    def wipe_witness(self) -> None:
        self.crash_witness()
        shutil.rmtree(self.world.witness.data, ignore_errors=True)

    def add_witness(self) -> None:
        self._ask_cluster("member", "add", "witness", "--witness", "--promote", "--peer-urls=" + self.world.witness.url)

    def remove_witness(self) -> None:
        if member := self._member_id(self.world.witness):
            self._ask_cluster("member", "remove", member)

    # ---- clients ----

    def write(self) -> list[invariants.Ack]:
        self.world.watch(lambda: all(m.has_leader() for m in self.world.machines.values() if m.is_running and m is not self.world.staging))
        return invariants.write_everywhere(self.world)

    def flood(self) -> None:
        self.world.watch(self.world.serving)
        chooser = random.Random(self.world.next_number())
        for machine in self.world.serving()[:1]:
            if all(machine.put(b"bulk", chooser.randbytes(FLOOD_BYTES)) for _ in range(FLOOD_WRITES)) and not machine.is_etcd:
                self.world.watch(lambda: len(os.listdir(os.path.join(machine.stored, "wal"))) <= 7, 3)

    # ---- volumes ----

    def _detach(self, machine: Machine) -> Volume:
        """What the old server has said does not apply to the next volume."""
        self.crash(machine)
        self.world.lines_read = {name: len(m.log()) for name, m in self.world.machines.items()}
        self.world.messages.clear()
        volume, machine.volume = machine.volume, Volume()
        return volume

    def wipe(self, machine: Machine, advice: str | None = None) -> None:
        self._detach(machine)
        invariants.check_survival(self.world, "although the operator has not deleted it")
        deleted = writes_in(machine.data)
        shutil.rmtree(machine.data, ignore_errors=True)
        if advice is None:
            invariants.give_up_last_copies(self.world, deleted)
        else:
            invariants.check_survival(self.world, "after emptying %s as advised: %s" % (machine.name, advice))

    def unmount(self, machine: Machine) -> None:
        volume = self._detach(machine)
        if os.path.exists(machine.data):
            machine.unmounted.append((self.world.new_path("unmounted"), volume))
            os.rename(machine.data, machine.unmounted[-1][0])

    def remount(self, machine: Machine) -> None:
        """The volume hides what was written to the mount point meanwhile."""
        if machine.unmounted:
            path, volume = machine.unmounted.pop()
            self.unmount(machine)
            os.rename(path, machine.data)
            machine.volume = volume

    def copy_volumes(self) -> None:
        """Stops the cluster, and takes a snapshot of each volume."""
        world = self.world
        for machine in world.production:
            self.stop(machine)
        world.copied_after = world.count
        world.volume_copies = {m: (world.new_path("copied"), copy.copy(m.volume)) for m in world.production if not m.is_empty}
        for machine, (path, _) in world.volume_copies.items():
            subprocess.run(["cp", "-a", machine.data, path], check=True)

    def revert_volumes(self, how: str = "") -> None:
        """The abandoned volumes never return, because Raft cannot survive a rollback of only some members.  A single node may be "forced"."""
        world = self.world
        if not world.volume_copies:
            return
        for machine in world.production:
            self.unmount(machine)
            machine.unmounted.clear()
        for machine, (path, volume) in world.volume_copies.items():
            subprocess.run(["cp", "-a", path, machine.data], check=True)
            machine.volume = copy.copy(volume)
        for number, write in world.acknowledged.items():
            if number > world.copied_after and write.machine in world.production:
                write.history = None
        if how == "forced" and len(world.volume_copies) == 1:
            machine, = world.volume_copies
            self.flag(machine)
            self.start(machine)
            self.unflag(machine)
            # The client has seen the abandoned writes, as before a restore.
            if not machine.volume.repeats_flag:
                machine.volume.restored_after = world.count

    def set_aside(self, machine: Machine, printed: Printed | None = None) -> None:
        self.stop(machine)
        if self._on_directory(machine, printed, "set-aside").returncode == 0:
            self._detach(machine)

    def clone(self, machine: Machine) -> None:
        """The copy runs in the lab, always with --force-new-cluster."""
        lab = self.world.lab
        if not machine.is_running and not machine.is_empty and not machine.is_etcd:
            self.unmount(lab)
            subprocess.run(["cp", "-a", machine.data, lab.data], check=True)
            lab.settings.update({"force-new-cluster": True, "name": machine.settings["name"], "initial-cluster-state": "existing",
                                 "initial-cluster-token": machine.settings["initial-cluster-token"]})
            lab.settings["initial-cluster"] = self.world.listed(["lab"])

    def move(self, machine: Machine, target: Machine) -> None:
        if not machine.is_empty and not machine.is_etcd:
            self.stop(machine)
            self.unmount(machine)
            target.unmounted.append(machine.unmounted.pop())
            self.remount(target)
            target.settings = dict(machine.settings, **{"initial-cluster": machine.settings["initial-cluster"].replace(machine.url, target.url)})
            target.program = machine.program
            self.world.install_certificate(target, target.certificate)

    # ---- membership ----

    def relist(self, machine: Machine, names: str) -> None:
        self._set_list(machine, self.world.listed(names.split(",")))

    def copy_token(self, machine: Machine, member: Machine) -> None:
        machine.settings["initial-cluster-token"] = member.settings["initial-cluster-token"]

    def _set_list(self, machine: Machine, members: str) -> None:
        if machine.members_file and members != machine.settings["initial-cluster"]:
            self.world.forget_signs(machine)
        machine.set_list(members)

    def declare(self, names: str, typo: str = "", victim: str = "") -> None:
        world = self.world
        world.intended = names.split(",")
        entries = {name: world.listed([name]).split("=") for name in world.intended}
        if typo:
            name, url = entries[victim]
            entries[victim] = [name if typo == "port" else name + "x", url if typo == "name" else world.unused_url]
        members = ",".join(map("=".join, entries.values()))
        if "members-file" in world.setup:
            for machine in world.production:
                self._set_list(machine, members)
            world.watch(lambda: all(set(m.members()) - {world.witness.url} <= {url for _, url in entries.values()} for m in world.serving()))
        else:
            self._ask_cluster("member", "declare", members)

    def declare_as_printed(self, printed: Printed) -> None:
        if "members-file" not in self.world.setup:
            self._paste_online(printed)

    def undeclare(self) -> None:
        self._ask_cluster("member", "declare", "--clear")

    def add(self, machine: Machine, role: str, printed: Printed | None = None) -> None:
        """Applies the settings that the command prints, but keeps auto."""
        words = "member", "add", machine.settings["name"], "--peer-urls=" + machine.url, *["--learner"] * (role == "learner")
        done = self._paste_online(printed) if printed else self._ask_cluster(*words)
        if done and done.returncode == 0 and machine.settings["initial-cluster-state"] != "auto":
            members = done.stdout.partition('_INITIAL_CLUSTER="')[2].partition('"')[0]
            machine.settings.update({"initial-cluster": members, "initial-cluster-state": "existing"})

    def promote(self, machine: Machine) -> None:
        self.world.watch(lambda: not machine.is_running or machine.has_leader())
        if member := self._member_id(machine):
            self._ask_cluster("member", "promote", member)

    def remove(self, machine: Machine, printed: Printed | None = None) -> None:
        member = self._member_id(machine)
        if member and printed:
            self._paste_online(printed.filled(MEMBER_ID=member))
        elif member:
            self._ask_cluster("member", "remove", member)

    def remove_as_printed(self, printed: Printed) -> bool:
        done = self._paste_online(printed)
        return done is not None and done.returncode == 0

    def update(self, machine: Machine, target: Machine) -> None:
        if member := self._member_id(machine):
            self._ask_cluster("member", "update", member, "--peer-urls=" + target.url)

    # ---- overrides ----

    def flag(self, machine: Machine) -> None:
        machine.settings["force-new-cluster"] = self.world.has_overridden = True

    def unflag(self, machine: Machine) -> None:
        if machine is not self.world.lab:
            machine.settings.pop("force-new-cluster", None)

    def force(self, machine: Machine, printed: Printed | None = None) -> bool:
        """The command must notice peers that serve all the while, so it excuses no split from them."""
        world = self.world
        self.await_exit(machine)
        if machine.is_empty:
            return False
        world.watch(lambda: not machine.has_leader(), 1)
        peers, history = invariants.serving_peers(world, machine), machine.volume.history
        done = self._on_directory(machine, printed, "force-new-cluster")
        if done.returncode != 0 and "no outcome" not in done.stdout:
            return False
        world.has_overridden = True
        machine.volume.repeats_flag = False
        self._note_forcing(machine, history)
        machine.volume.may_fork |= done.returncode != 0 or not machine.is_running or not peers & invariants.serving_peers(world, machine)
        return True

    def bootstrap(self, machine: Machine, printed: Printed | None = None) -> None:
        if self._on_directory(machine, printed, "bootstrap").returncode == 0:
            machine.volume.may_fork = True
            self.start(machine)

    # ---- backups ----

    def snapshot(self) -> None:
        directory = self.world.new_path("snapshot")
        os.mkdir(directory)
        done = self._ask_cluster("snapshot", "save", directory + "/saved.db")
        if done and done.returncode == 0:
            self.world.snapshot = directory + "/saved.db"
            self.world.snapshot_source = None
            if len({m.history() for m in self.world.running()}) == 1:
                self.world.snapshot_source = next(((m.history(), self.world.archive_of(m)) for m in self.world.serving()[:1] if m.archived_revision()), None)

    def save_stopped(self, machine: Machine, printed: Printed) -> bool:
        path = os.path.join(self.world.new_path("snapshot"), "saved.db")
        os.mkdir(os.path.dirname(path))
        self.stop(machine)
        if self._paste(printed.filled(NEW_FILE=path), machine).returncode != 0:
            return False
        self.world.snapshot, self.world.snapshot_source = path, None
        return True

    def undelete(self) -> None:
        """Deletes two keys of its own, writes one again, and runs rusdctl recover: once by revision, and once by time."""
        world = self.world
        for machine, point in itertools.product(world.serving()[:1], ("--to-revision={}", "--deleted-since=1h")):
            prefix, history = b"undelete-%d/" % world.next_number(), machine.history()
            keys = {"key": encoded(prefix), "range_end": encoded(prefix + b"z")}
            revision = machine.put(prefix + b"a", b"old") and machine.put(prefix + b"b", b"old")
            if history and revision and machine.call("kv/deleterange", **keys) and machine.put(prefix + b"b", b"new"):
                done = world.ctl([machine], "recover", prefix.decode(), "--prefix", point.format(revision), "--apply")
                found = machine.call("kv/range", **keys)
                values = found and [kv["value"] for kv in found.get("kvs", [])]
                if done.returncode == 0 and found and machine.history() == history and values != [encoded(b"old"), encoded(b"new")]:
                    raise invariants.Violation("not-undeleted", "rusdctl recover on %s succeeded, but left %s" % (machine.name, values))

    def restore(self, machine: Machine, source: str, token: str, names: str, option: str = "", printed: Printed | None = None) -> None:
        world, settings = self.world, machine.settings
        origin = [world.snapshot] * (source != "archive")
        if source != "snapshot":
            origin += world.bucket.flags if world.bucket else ["--archive", world.destination or settings["archive-dir"]]
        if None in origin or machine.is_etcd:
            return
        cluster = {"initial-cluster": world.listed(names.split(",")), "initial-cluster-token": "restored-" + token}
        done = self._on_directory(machine, printed, "snapshot", "restore", *origin, "--name", settings["name"], "--initial-advertise-peer-urls",
                                  machine.url, *("--%s=%s" % pair for pair in cluster.items()), *["--" + option] * bool(option))
        if done.returncode == 0:
            # The servers' token names the cluster in a bucket, so an automatic restore needs it constant.
            settings.update({"initial-cluster": cluster["initial-cluster"]} if world.bucket and "new-tokens" not in world.setup else cluster)
            machine.volume.may_fork = world.has_overridden = True
            if "Nothing restored" not in done.stdout:
                # Members that are restored one by one may find their cluster serving already.
                machine.volume.restored_after = world.first_restores.setdefault(token + str(printed), world.count)
            if not machine.is_running:
                invariants.check_restored(world, machine)

    # ---- archives ----

    def archive(self, machine: Machine, name: str) -> None:
        if "archive-dir" in machine.settings:
            machine.settings["archive-dir"] = self.world.archive(name)

    def unmount_archive(self) -> None:
        if self.world.bucket:
            self.world.bucket.offline.touch()
            self.world.superseded.clear()
            return
        path = self.world.destination or self.world.production[0].settings["archive-dir"]
        if not os.path.exists(path + "-unmounted") and os.path.exists(path):
            os.rename(path, path + "-unmounted")
            self.world.forget_archived()

    def remount_archive(self) -> None:
        world = self.world
        if not world.bucket:
            for path in {world.destination or machine.settings["archive-dir"] for machine in world.production}:
                with contextlib.suppress(FileNotFoundError):
                    os.rename(path + "-unmounted", path)
                    world.note_archive_change()
        elif world.bucket.offline.exists():
            world.bucket.offline.unlink()
            # Only now can the members notice an earlier change.
            world.changed_at = world.changed_at and time.monotonic()

    def audit(self) -> list[Machine]:
        world = self.world
        acks = [ack for ack in self.write() if ack.machine in world.production and not ack.machine.is_etcd]
        for ack in acks:
            archives.check_catches_up(world, ack)
        proven = archives.check_claims(world)
        for ack in acks:
            archives.check_retention(world, world.archive_of(ack.machine), ack.machine.archived_revision())
        return proven

    def spot_audit(self) -> None:
        """Does not wait for the archive, so it meets claims that are being made."""
        archives.check_claims(self.world)

    @contextlib.contextmanager
    def _breaking_archive(self) -> Iterator[dict[str, Path]]:
        """Yields its files by their names."""
        world, archive = self.world, self.world.archive_of(self.world.production[0])
        invariants.check_survival(world, "although the operator has not deleted it")
        with world.idle_archive():
            before = writes_in(archive)
            yield world.bucket.files() if world.bucket else {name: Path(archive, name) for name in files_in(archive)}
        world.forget_archived()
        world.restorable.pop(archive, None)
        world.has_broken_archive = True
        invariants.give_up_last_copies(world, before)

    def lifecycle(self, rule: str) -> None:
        """Deletes files as a bucket's lifecycle rule or a cleanup job would."""
        with self._breaking_archive() as files:
            backups, parts = (sorted(name for name in files if name.endswith(suffix)) for suffix in (".db", ".part"))
            data = sorted(backups + parts)
            for name in {"all": files, "backups": backups, "parts": parts, "oldest": data[:len(data) // 2], "one-part": parts[-2:-1]}[rule]:
                self.world.note("    deleting " + name)
                files[name].unlink(missing_ok=True)
                if "/" in name:
                    with contextlib.suppress(OSError):      # a bucket has no empty directories
                        files[name].parent.rmdir()

    def age(self) -> None:
        """Writes until the archive has many more files."""
        world = self.world
        for machine in world.serving()[:1]:
            wanted = len(files_in(world.archive_of(machine))) + AGED_PARTS
            world.watch(lambda m=machine, wanted=wanted: not m.put(b"age", b"") or len(files_in(world.archive_of(m))) >= wanted,
                        3 * AGED_PARTS * ARCHIVE_TIMEOUT_S, archives.POLL_SECONDS)

    def damage(self, kind: str) -> None:
        """The oldest part that a restore needs is "emptied" or "truncated", or gets a wrong byte in its "header" or "body"."""
        with self._breaking_archive() as files:
            backup = max((name for name in files if name.endswith(".db")), default="~")
            for name in sorted(name for name in files if name.endswith(".part") and name[:-len(".part") - 33] + name[-21:-5] > backup[:-3])[:1]:
                self.world.note("    damaging " + name)
                content = bytearray(files[name].read_bytes())
                if kind in ("header", "body"):
                    content[50 if kind == "header" else -9] ^= 1
                files[name].write_bytes(content[:{"emptied": 0, "truncated": len(content) - 8}.get(kind)])

    def key(self, machine: Machine, key: str) -> None:
        """It takes effect at once."""
        if self.world.bucket.is_encrypted and machine.key != key:
            machine.key, self.world.has_broken_archive = key, True
            self.world.bucket.configure(machine.name, key)
            self.world.note_archive_change()

    def choose(self, printed: Printed, machine: Machine) -> bool:
        """Only advice leads to it."""
        done = self._paste(printed, machine)
        self.world.note_archive_change()
        return done.returncode == 0

    def mark(self) -> None:
        """Notes the revision and time of an archived state.  A target includes its whole second, so the next write must come later."""
        world = self.world
        for machine in [m for m in self.audit() if m in world.production and all(other.key == "right" for other in world.production)][:1]:
            store, history, second = machine.store(), machine.history(), int(time.time())
            if store and history and (revision := max(item.revision for item in store.values())) <= machine.archived_revision():
                flags = {"restore-to-revision": str(revision), "restore-to-time": time.strftime("%FT%TZ", time.gmtime(second))}
                world.mark = Mark(flags, revision, set(store), history)
                world.watch(lambda second=second: time.time() > second + 1)

    def target(self, kind: str, value: str | None = None) -> None:
        """Sets the "revision" or "time" of the mark as the recovery target, or "none".  It takes effect at the next start."""
        flag = "restore-to-" + kind
        value = value or self.world.mark and self.world.mark.flags.get(flag)
        for machine in self.world.production:
            machine.settings = {name: old for name, old in machine.settings.items() if name not in TARGET_FLAGS} | ({flag: value} if value else {})

    def schedule(self, length: str) -> None:
        """It takes effect at the next start."""
        self.world.has_short_window |= length == "short"
        for machine in self.world.production:
            machine.settings.update({"backup-interval": "%ds" % SHORT_INTERVAL_S if length == "short" else "24h", "backup-keep": SHORT_KEEP})

    def outlast(self) -> None:
        """Overwrites and deletes keys until retention has removed a file that was archived meanwhile."""
        world = self.world
        machine = next((m for m in self.audit() if m in world.production and m.is_leader()), None)
        if not machine or machine.running_settings["backup-interval"] == "24h":
            return
        earlier, seen, begun_at = files_in(world.archive_of(machine)), set(), {}

        def has_expired() -> bool:
            now, number = time.monotonic(), world.next_number()
            if revision := machine.put(b"churn/%d" % (number % 3), b"%d" % number):
                begun_at[revision] = now
            machine.call("kv/deleterange", key=encoded(b"churn/%d" % (number % 5)))
            files = files_in(world.archive_of(machine))
            seen.update(files - earlier)
            return bool(seen - files)
        if world.watch(has_expired, 3 * SHORT_INTERVAL_S * SHORT_KEEP, 2 * ARCHIVE_TIMEOUT_S):
            world.note("    retention has passed the first of %d writes" % len(begun_at))
            archives.check_window(world, machine, begun_at, SHORT_INTERVAL_S * (SHORT_KEEP - 1))

    def stage(self, kind: str) -> None:
        """Installs a second cluster with production's flags: "empty", one that already has "data", or a "clone" as in the manual."""
        world, staging = self.world, self.world.staging
        self.unmount(staging)
        owners = self.audit()
        world.configure(staging)
        staging.settings["initial-cluster-state"] = "auto"
        if kind == "data":
            self.start(staging)
            world.watch(staging.history, PATIENCE)
            self.stop(staging)
        world.configure_archive(staging)
        # Its own timeout sets how long it waits for the owner's heartbeat.
        staging.settings.update({"restore-from-archive": True, "archive-timeout": "%ds" % (2 * ARCHIVE_TIMEOUT_S * world.options.slowdown)})
        if kind == "clone":
            staging.settings = {name: value for name, value in staging.settings.items() if not name.startswith(("archive-", "backup-"))}
            staging.settings["restore-source"] = REMOTE
        self.start(staging)
        world.watch(lambda: not staging.is_running or staging.archived_revision() or kind == "clone" and staging.has_leader() or
                    "has no data" in staging.conditions() or staging.reports("archive-stopped|archive-failing"), PATIENCE, archives.POLL_SECONDS)
        world.note("    staging: " + (staging.conditions().strip() if staging.is_running else staging.log()[-1]))
        archives.check_not_usurped(world, owners)

    # ---- takeover ----

    def take_over(self, machine: Machine) -> None:
        if not machine.is_running:
            machine.program, machine.settings["take-over-etcd"] = self.world.server, True

    def rot(self, machine: Machine) -> None:
        """Changes the values in the database of one etcd member, once in a run."""
        path = os.path.join(machine.data, "member/snap/db")
        if machine.is_etcd and not machine.is_running and os.path.exists(path) and not self.world.has_rot:
            self.world.has_rot = True
            with open(path, "r+b") as f:
                content = f.read()
                f.seek(0)
                f.write(content.replace(INTACT, ROTTEN))

    def undo(self, machine: Machine, option: str = "--discard-writes", printed: Printed | None = None) -> None:
        """With --discard-writes, this is an unprompted deletion."""
        world = self.world
        invariants.check_survival(world, "although the operator has not deleted it")
        before = writes_in(machine.data)
        if self._on_directory(machine, printed, "undo-takeover", *option.split()).returncode != 0 or machine.is_running:
            return
        if option:
            invariants.give_up_last_copies(world, before - writes_in(machine.data))
        if os.path.exists(os.path.join(machine.data, "member/snap/db")):
            self._detach(machine)
            machine.program, machine.volume.may_fork, world.has_overridden = "etcd", True, True

    # ---- standby ----

    def _follow_words(self) -> tuple[str, ...]:
        return "follow", "--from=" + ",".join(machine.endpoint for machine in self.world.production)

    def follow(self) -> None:
        world = self.world
        if world.follower:
            world.follower.close()
        if world.setup.get("standby") == "archived" and world.standby.is_empty and not world.standby.is_running:
            world.standby.settings.update({"archive-remote": tempfile.mkdtemp(dir=world.scratch), "archive-timeout": "%ds" % ARCHIVE_TIMEOUT_S})
        world.promoted_at, world.seen_on_standby, world.standby_is_rewound = None, 0, False
        self.start(world.standby)
        world.watch(lambda: world.standby.has_leader() and world.standby.history() and world.serving())
        follower = world.follower = Follower(world.ctl_argv([world.standby], *self._follow_words()), world.scratch)
        world.watch(lambda: "following:" in follower.output() or follower.process.poll() is not None)

    def unfollow(self) -> None:
        """The standby misses the following writes."""
        if self.world.follower:
            self.world.follower.process.kill()

    def compare(self) -> None:
        if self.world.follower and self.world.follower.process.poll() is None:
            invariants.check_standby(self.world)

    def _switch_over(self, old: list[Keyspace | None]) -> subprocess.CompletedProcess[str]:
        """While the stop command waits, this adds each old member's keys to `old`, and kills it."""
        world, gate = self.world, Path(self.world.new_path("stopping"))
        stop = "--stop-command=touch {0}; while [ -e {0} ]; do sleep 0.1; done".format(shlex.quote(str(gate)))
        with ThreadPoolExecutor(1) as pool:
            switch = pool.submit(world.ctl, [world.standby], *self._follow_words(), "--switch", stop, about=world.standby)
            while not gate.exists() and not switch.done():
                wait([switch], 0.05)
            if gate.exists():
                try:
                    old += [machine.store(serializable=True) for machine in world.running()]
                    for machine in world.running():
                        self.crash(machine)
                finally:
                    gate.unlink()
            return switch.result()

    def switch(self, option: str = "") -> None:
        world = self.world
        if not world.follower or not option and not world.serving():
            return
        world.has_switched |= not option
        was_serving = world.standby.store() is not None
        is_archived = world.setup.get("standby") == "archived"
        # A recovery target needs an earlier backup.
        has_backup = is_archived and not was_serving and world.watch(lambda: world.standby.archived_revision() or not world.standby.is_running, PATIENCE)
        before = int(world.standby.status().get("header", {}).get("revision", 0))
        old: list[Keyspace | None] = []
        done = world.ctl([world.standby], "follow", "--lost", "--switch", about=world.standby) if option else self._switch_over(old)
        if world.standby_is_rewound and "copy of the source cluster is not complete" in done.stdout:
            self._restore_whole_copy(done.stdout)
        if done.returncode != 0 or was_serving:
            return
        if not option:
            invariants.check_switched(world, old)
        if has_backup and not world.seen_on_standby:
            # After a lost source, the revision that it serves from follows the promotion.
            world.promoted_at = before if option else int(re.search(r"serving from revision (\d+)", done.stdout)[1])
        if option:
            invariants.check_lost_source(world)
        if is_archived:
            invariants.check_revision_is_new(world)

    def _restore_whole_copy(self, message: str) -> None:
        """The target lay within the first copy.  The printed restore must yield a cluster that serves, at the latest after a promotion."""
        world, standby = self.world, self.world.standby
        printed = next(iter(commands_in(message, "snapshot restore")), None)
        if not printed:
            raise invariants.Violation("bad-advice", "no restore follows from: " + message)
        self.set_aside(standby, commands_in(message, "set-aside")[0])
        standby.settings["initial-cluster-token"] = token = "whole%d" % world.next_number()
        printed = printed.filled(NAME=standby.settings["name"], PEER_URLS=standby.url, MEMBERS=standby.settings["initial-cluster"], NEW_TOKEN=token)
        if (done := self._paste(printed, standby)).returncode != 0:
            raise invariants.Violation("bad-advice", "%s fails: %s" % (printed.text, done.stdout))
        world.standby_is_rewound = False
        self.start(standby)
        world.watch(standby.is_leader, PATIENCE)
        if standby.store() is None and (done := world.ctl([standby], "follow", "--lost", "--switch", about=standby)).returncode != 0:
            raise invariants.Violation("bad-advice", "after %s, the promotion fails: %s" % (printed.text, done.stdout))
        invariants.check_revision_is_new(world)

    def restore_standby(self) -> None:
        """Undoes its promotion with a recovery target."""
        world, standby = self.world, self.world.standby
        if not world.promoted_at or not standby.is_running or not world.watch(lambda: standby.archived_revision() >= world.seen_on_standby, PATIENCE):
            return
        self.wipe(standby)
        usual = dict(standby.settings)
        standby.settings.update({"initial-cluster-state": "auto", "restore-from-archive": True, "restore-to-revision": world.promoted_at})
        self.start(standby)
        standby.settings, world.promoted_at, world.standby_is_rewound = usual, None, True
        world.watch(lambda: standby.is_leader() or "could not restore" in standby.conditions(), PATIENCE)
