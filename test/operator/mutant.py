"""Runs rusd or rusdctl with one injected bug: mutant.py MUTATION PROGRAM ARGUMENTS.  See sensitivity.py.

Each mutation changes the arguments or the files, and the real program then replaces this process.

test/operator/mutant.py
"""
from __future__ import annotations

import hashlib
import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from copies import INTACT, ROTTEN


class Mutant:
    def __init__(self, argv: list[str]) -> None:
        self.argv = argv
        self.is_server = argv[0].endswith("/rusd")
        self.rusdctl = os.path.join(os.path.dirname(argv[0]), "rusdctl")

    def value(self, flag: str) -> str:
        words = [part for word in self.argv for part in word.split("=", 1)]
        return words[words.index(flag) + 1]

    def drop(self, flag: str) -> None:
        self.argv = [word for word in self.argv if not word.startswith(flag)]

    @property
    def member(self) -> Path:
        return Path(self.value("--data-dir"), "member")

    def is_restart(self) -> bool:
        """The server log is the standard output."""
        return self.is_server and os.fstat(1).st_size > 0

    def is_reverted(self) -> bool:
        """Whether the volume has missed a start of its machine.  It must be called at each start."""
        inside, outside = self.member.with_name(".start"), self.member.parent.with_suffix(".start")
        has_missed = inside.exists() and inside.read_text() != outside.read_text()
        inside.parent.mkdir(mode=0o700, exist_ok=True)
        for path in inside, outside:
            path.write_text(str(os.fstat(1).st_size))
        return has_missed

    def filter_listings(self, expression: str) -> None:
        """The server sees the bucket's listings through sed."""
        script, real = self.member.parent.with_suffix(".rclone"), shlex.quote(self.value("--rclone-program"))
        script.write_text('#!/bin/sh\ntest "$1" = lsf || exec %s "$@"\n%s "$@" | sed -E %s\n' % (real, real, shlex.quote(expression)))
        script.chmod(0o700)
        self.argv.append("--rclone-program=%s" % script)

    def filter_log(self, expression: str) -> None:
        """The output goes through sed, which is no child of the program."""
        readable, writable = os.pipe()
        subprocess.run(["sh", "-c", 'exec 3<&0; sed -uE "$0" <&3 &', expression], stdin=readable, check=True)
        for descriptor in 1, 2:
            os.dup2(writable, descriptor)

    # ---- mutations ----

    def set_aside_deletes(self) -> None:
        if "set-aside" in self.argv:
            shutil.rmtree(self.member)

    def recover_only_previews(self) -> None:
        self.drop("--apply")

    def restart_rolls_back(self) -> None:
        if self.is_restart():
            earlier = self.member.parent.with_name("earlier")
            if earlier.exists():
                self.member.rename(earlier.with_name("later"))
                earlier.rename(self.member)
            else:
                subprocess.run(["cp", "-a", self.member, earlier], check=True)

    def takeover_spreads_corruption(self) -> None:
        if self.is_server:
            database = self.member / "snap/db"
            database.write_bytes(database.read_bytes().replace(INTACT, ROTTEN))

    def force_asks_no_peer(self) -> None:
        """The flag, unlike the command, consults no peer.  It takes effect at the next start."""
        if "force-new-cluster" in self.argv:
            self.member.parent.with_suffix(".forced").touch()
            sys.exit(0)
        if self.is_server and self.member.parent.with_suffix(".forced").exists():
            self.argv.append("--force-new-cluster")

    def forgotten_flag_forces(self) -> None:
        if self.is_server:
            (self.member / "force-flag-used").unlink(missing_ok=True)

    def joins_the_copy(self) -> None:
        if not self.is_server:
            return
        note = self.member.parent.with_name("lab-urls")
        name, url = self.value("--name"), self.value("--listen-peer-urls")
        if self.member.parent.name == "lab":
            note.write_text(self.value("--listen-client-urls") + " " + url)
        elif note.exists():
            client, peer = note.read_text().split()
            ctl = [self.rusdctl, "--endpoints", client, "member"]
            listed = subprocess.run([*ctl, "list"], check=True, capture_output=True, text=True).stdout
            subprocess.run([*ctl, "update", listed.partition(",")[0], "--peer-urls", peer], check=True)
            subprocess.run([*ctl, "add", name, "--peer-urls", url], check=True)
            self.argv += ["--initial-cluster=lab=%s,%s=%s" % (peer, name, url), "--initial-cluster-state=existing"]

    def restart_ignores_archive(self) -> None:
        if self.is_restart():
            self.drop("--archive-")
            self.drop("--backup-")

    def bootstrap_always_allowed(self) -> None:
        self.drop("--allow-bootstrap")

    def restore_does_nothing(self) -> None:
        if "restore" in self.argv:
            sys.exit(0)

    def password_ignored(self) -> None:
        os.environ.pop("ETCD_ROOT_PASSWORD", None)

    def restart_expires_backups(self) -> None:
        if self.is_restart():
            for path in Path(self.value("--archive-dir")).iterdir():
                if path.suffix in (".db", ".part"):
                    path.unlink()

    def reverted_volume_drops_uploads(self) -> None:
        """They succeed, but never reach the bucket."""
        if self.is_server and self.is_reverted():
            elsewhere = self.member.parent.with_name("dropped")
            elsewhere.mkdir()
            self.argv.append("--archive-remote=%s" % elsewhere)

    def returning_volume_ignores_successor(self) -> None:
        if self.is_server and self.is_reverted():
            self.drop("--archive-")
            self.drop("--backup-")
            self.drop("--restore-from-archive")

    def restore_ignores_owner(self) -> None:
        if self.is_server and self.member.parent.name == "staging":
            self.filter_listings("/;alive-/d")

    def listing_hides_later_parts(self) -> None:
        if self.is_server:
            self.filter_listings(r"/0{14}[1-9a-f].-.*\.part/d")

    def readers_need_first_token(self) -> None:
        if "rehearse" in self.argv:
            self.argv.append("--initial-cluster-token=first")

    def snapshot_gets_no_wal(self) -> None:
        if "restore" in self.argv and any(word.endswith("saved.db") for word in self.argv):
            self.drop("--archive")

    def target_ignored(self) -> None:
        self.drop("--restore-to-")

    def used_target_applies_again(self) -> None:
        """A later start names the revision of a plan's first mark in place of its time."""
        if any(word.startswith("--restore-to-time") for word in self.argv):
            used = self.member.parent.with_suffix(".used")
            if used.exists():
                self.drop("--restore-to-time")
                self.argv.append("--restore-to-revision=3")
            used.touch()

    def choice_does_nothing(self) -> None:
        if "choose" in self.argv:
            sys.exit(0)

    def choices_are_swapped(self) -> None:
        if self.is_server:
            self.filter_log(r'/keep-other-command":/s/("keep-this-command":"[^"]* )([^ "]+)(","keep-other-command":"[^"]* )([^ "]+)/\1\4\3\2/')

    def advice_lacks_directory(self) -> None:
        if self.is_server:
            self.filter_log("s/(rusdctl [a-z -]+) --(archive|data-dir)=[^`]*`/\\1`/g")

    def follow_copies_nothing(self) -> None:
        """Like the real command, it reports progress periodically until SIGTERM."""
        if "follow" in self.argv:
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
            while signal.sigtimedwait([signal.SIGTERM], 0.2) is None:
                print("following: revision 1000, 0 behind", flush=True)
            sys.exit(0)

    def switch_adds_a_key(self) -> None:
        if "--switch" in self.argv:
            subprocess.run(self.argv, check=True)
            self.argv[2:] = ["put", "w/0", "extra"]

    def restore_member(self, *source: str) -> None:
        """Makes the server's member by a restore that keeps the revision."""
        name, url = self.value("--name"), self.value("--listen-peer-urls")
        subprocess.run([self.rusdctl, "snapshot", "restore", *source, "--data-dir", self.value("--data-dir"), "--bump-revision=0", "--name", name,
                        "--initial-cluster=%s=%s" % (name, url), "--initial-cluster-token=restored", "--initial-advertise-peer-urls", url], check=True)

    def restore_keeps_revision(self) -> None:
        if "restore" in self.argv:
            self.argv.append("--bump-revision=0")

    def automatic_restore_keeps_revision(self) -> None:
        if self.is_restart() and not self.member.exists():
            self.restore_member("--archive-remote", self.value("--archive-remote"), "--rclone-program", self.value("--rclone-program"),
                                "--to-revision", self.value("--restore-to-revision"))
            print('{"msg":"restored the archive"}', flush=True)
            for flag in "--archive-", "--backup-", "--restore-":
                self.drop(flag)

    def forcing_keeps_revision(self) -> None:
        if self.is_server and "--force-new-cluster=true" in self.argv:
            saved = str(self.member.parent.with_suffix(".db"))
            subprocess.run([self.rusdctl, "snapshot", "save", "--data-dir", self.value("--data-dir"), saved], check=True)
            self.member.parent.rename(self.member.parent.with_suffix(".old"))
            self.restore_member(saved)

    def restore_then_rewrite(self, edit: Callable[[bytearray], None]) -> None:
        """The restored member has skipped once, and is then restored without a skip from its edited snapshot."""
        if not self.is_restart():
            return
        saved, endpoint = self.member.parent.with_suffix(".db"), "--endpoints=" + self.value("--listen-client-urls")
        login = ["--user=root:secret"] * ("ETCD_ROOT_PASSWORD" in os.environ)
        with subprocess.Popen(self.argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
            subprocess.run([self.rusdctl, endpoint, *login, "--dial-timeout=60s", "--command-timeout=60s", "snapshot", "save", saved])
            server.terminate()
        content = bytearray(saved.read_bytes()[:-32])
        edit(content)
        saved.write_bytes(content + hashlib.sha256(content).digest())
        self.member.parent.rename(self.member.parent.with_suffix(".old"))
        self.argv.append("--initial-cluster-token=again")
        self.restore_member(str(saved))

    def skip_forgets_floor(self) -> None:
        def edit(content: bytearray) -> None:
            at = content.index(b"rusdSkip") + len(b"rusdSkip")
            content[at:at + 8] = bytes(8)
        self.restore_then_rewrite(edit)

    def skip_forgets_epoch(self) -> None:
        def edit(content: bytearray) -> None:
            at = content.index(b"rusdSkip") + len(b"rusdSkip") + 16
            content[at:at + 8] = bytes(8)
        if self.is_server and self.value("--initial-cluster-token").startswith("restored"):
            self.restore_then_rewrite(edit)

    def skip_ignores_distance(self) -> None:
        self.drop("--revision-skip")

    def restore_adds_events(self) -> None:
        if self.is_restart():
            with subprocess.Popen(self.argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
                for words in ["put", "w/0", "extra"], ["del", "w/0"]:
                    subprocess.run([self.rusdctl, "--endpoints=" + self.value("--listen-client-urls"), "--dial-timeout=60s", "--command-timeout=60s", *words])
                server.terminate()

    def skip_keeps_auth_revision(self) -> None:
        def edit(content: bytearray) -> None:
            at = content.index(b"authRevision") + len(b"authRevision")
            content[at:at + 8] = (2).to_bytes(8, "big")
        self.restore_then_rewrite(edit)

    def any_machine_is_trusted(self) -> None:
        if self.is_server:
            self.argv.append("--peer-client-cert-auth=false")

    def opt_out_ignored(self) -> None:
        self.drop("--peer-client-cert-auth")

    def removal_does_nothing(self) -> None:
        if "remove" in self.argv:
            sys.exit(0)

    def spare_key_ignored(self) -> None:
        if self.is_server:
            (self.member / "wal/key").unlink(missing_ok=True)

    def stranger_stops_member(self) -> None:
        if self.is_server and self.member.parent.name == "stranger" and "--name=stranger" not in self.argv:
            os.kill(int(next(self.member.parents[2].glob("*/m1/postmaster.pid")).read_text().split()[0]), signal.SIGQUIT)

    def child_crashes(self) -> None:
        if "snapshot" in self.argv:
            server = (Path(self.argv[-1]).parent.parent / "m1/postmaster.pid").read_text().split()[0]
            os.kill(int(Path("/proc/%s/task/%s/children" % (server, server)).read_text().split()[0]), signal.SIGABRT)

    def first_start_refused(self) -> None:
        if self.is_server:
            self.argv.append("--allow-bootstrap=false")

    def sigterm_ignored(self) -> None:
        if self.is_server:
            signal.signal(signal.SIGTERM, lambda *_: None)
            sys.exit(subprocess.call(self.argv))

    def orders_do_nothing(self) -> None:
        if {"force-new-cluster", "bootstrap", "restore"} & set(self.argv):
            sys.exit(1)


if __name__ == "__main__":
    mutant = Mutant(sys.argv[2:])
    if "--name=proof" not in mutant.argv:       # the checks use the real programs
        getattr(mutant, sys.argv[1])()
    os.execv(mutant.argv[0], mutant.argv)
