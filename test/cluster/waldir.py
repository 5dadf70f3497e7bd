"""--wal-dir: a start moves the log there.  The log must stay complete, even if that start is killed at any point.

test/cluster/waldir.py
"""
from __future__ import annotations

import fcntl
import os
import shutil
import signal

import pytest

from node import check
from paste import logged, obey
from volumes import Mover, files

pytestmark = pytest.mark.slow

MARK = "rusd-moves-its-log"


def test_new_member(program: str) -> None:
    with Mover(program) as node:
        there = node.place("disk/log")
        node.works(there)
        check(files(there) != [] and os.path.realpath(os.path.join(node.stored, "wal")) == there, "the log is there")
        node.works(there)
        node.works(None)


def test_where_it_is_anyway(program: str) -> None:
    with Mover(program) as node:
        for _ in range(2):
            node.works(node.place("data/member/wal"))
        check(not os.path.islink(node.place("data/member/wal")), "it is a link")


def test_beside_the_data(program: str) -> None:
    """The log lies in the data directory, but not in the folder "member".  Who removes that folder has to remove the log too."""
    with Mover(program) as node:
        there = node.place("data/wal")
        os.makedirs(os.path.join(there, "lost+found"))
        for _ in range(2):
            node.works(there)
        shutil.rmtree(node.stored)
        node.refuses(there, "run rusdctl set-aside with this --wal-dir")
        obey(program + "ctl", logged(node, "set-aside-command"), node.directory)
        node.written = 0
        node.works(there)


def test_of_an_earlier_version(program: str) -> None:
    """In the directory of an earlier version the log is found where it is, and moves as in any other."""
    for wal_dir in ("disk", "data/wal", "data/member/wal", None):
        with Mover(program) as node:
            there = node.place(wal_dir) if wal_dir else None
            node.works(None)
            node.make_earlier()
            node.works(there)
            check(os.path.exists(os.path.join(node.data, "control")), "the data have moved")
            node.works(None)
            node.works(node.place("another"))


@pytest.mark.smoke
def test_moved(program: str) -> None:
    """The log moves from the data directory to another place, and then to a third one, which has a file of another program."""
    with Mover(program) as node:
        node.works(None)
        first, second = node.place("first"), node.place("second")
        os.makedirs(os.path.join(second, "lost+found"))
        node.works(first)
        check(files(first) != [], "the log is there")
        node.works(second)
        check(files(first) == [], "what was left: %s" % files(first))
        check("lost+found" in files(second) and files(node.stored).count("wal.old") == 0, "%s" % files(node.stored))


def test_broken_off(program: str) -> None:
    """A start may be killed at any point while it moves the log.  The next start must work from each state that this leaves."""
    def half_copied(node: Mover, there: str) -> None:
        os.mkdir(there)
        for name in (MARK, files(os.path.join(node.stored, "wal"))[0]):
            with open(os.path.join(there, name), "w", encoding="ascii") as file:
                file.write("half")

    def whole_copy(node: Mover, there: str) -> None:
        shutil.copytree(os.path.join(node.stored, "wal"), there)
        with open(os.path.join(there, MARK), "w", encoding="ascii"):
            pass
        os.symlink(there, os.path.join(node.stored, "wal.new"))

    def without_a_log(node: Mover, there: str) -> None:
        whole_copy(node, there)
        os.rename(os.path.join(node.stored, "wal"), os.path.join(node.stored, "wal.old"))

    def not_cleared(node: Mover, there: str) -> None:
        without_a_log(node, there)
        os.rename(os.path.join(node.stored, "wal.new"), os.path.join(node.stored, "wal"))

    def copied_long_ago(node: Mover, there: str) -> None:
        """The log has lost its end since the copy was made."""
        whole_copy(node, there)
        last = [name for name in files(os.path.join(node.stored, "wal")) if name[16:17] == "-"][-1]
        shutil.copy(os.path.join(there, last), os.path.join(there, "%016x" % (int(last[:16], 16) + 1) + last[16:]))

    for leave in (half_copied, whole_copy, copied_long_ago, without_a_log, not_cleared):
        for again in (True, False):
            with Mover(program) as node:
                node.works(None)
                node.works(None)
                there = node.place("there")
                leave(node, there)
                node.works(there if again else None)
                check(os.path.realpath(os.path.join(node.stored, "wal")) != there or MARK not in files(there), "%s: the log that is used is marked as a copy" % leave.__name__)
                node.works(there)
                check([n for n in files(node.stored) if n.startswith("wal")] == ["wal"], "%s: %s" % (leave.__name__, files(node.stored)))
                check(MARK not in files(there), "the mark is gone")


def test_marked_still(program: str) -> None:
    """The old log stays as long as the new one has the mark of a copy.  With that mark another node would take the copy for complete."""
    with Mover(program) as node:
        node.works(None)
        there, log, old = node.place("there"), os.path.join(node.stored, "wal"), os.path.join(node.stored, "wal.old")
        shutil.copytree(log, there)
        os.mkdir(os.path.join(there, MARK))                             # a folder of the mark's name: it cannot be removed like a file
        os.rename(log, old)
        os.symlink(there, log)
        node.works(None)
        check(files(old) != [], "the old log is gone before the mark")
        os.rmdir(os.path.join(there, MARK))
        node.works(None)
        check(not os.path.exists(old), "the old log is there still")


def test_not_from_a_move(program: str) -> None:
    """wal.old is deleted only if a move has left it."""
    with Mover(program) as node:
        log, old, disk = os.path.join(node.stored, "wal"), os.path.join(node.stored, "wal.old"), node.place("disk")
        node.works(None)
        shutil.copytree(log, old)
        node.works(None)
        check(files(old) != [], "an operator's copy was deleted")
        shutil.rmtree(old)

        os.rename(log, old)
        os.mkdir(disk)
        os.symlink(disk, log)
        node.refuses(disk, "found a control record but no WAL")
        check(files(old) != [], "the WAL was deleted while the new disk was not mounted")

        os.rename(old, disk)
        os.symlink(disk, old)
        node.works(None)


def test_others(program: str) -> None:
    """The log of another node is not overwritten."""
    with Mover(program) as owner, Mover(program) as node:
        there = owner.place("disk")
        owner.works(there)
        node.works(None)
        node.refuses(there, "a WAL that does not belong to this data directory")
        node.works(None)
        owner.works(there)


def test_of_two(program: str) -> None:
    """Two data directories lead to one log, because the copy of a directory has the same link."""
    with Mover(program) as owner, Mover(program) as node:
        there = owner.place("disk")
        owner.works(there)
        shutil.copytree(owner.data, node.data, symlinks=True)
        # In another network namespace the lock that both copies share has no effect.
        os.unlink(os.path.join(node.stored, "postmaster.lock"))
        owner.start()
        node.refuses(node.place("other"), "another node uses this WAL directory")
        owner.stop(signal.SIGKILL)
        owner.works(None)


def test_at_once(program: str) -> None:
    """Two new members get the same directory for their logs, when it is still empty."""
    with Mover(program) as node:
        there = node.place("disk")
        os.mkdir(there)
        folder = os.open(there, os.O_RDONLY)
        fcntl.flock(folder, fcntl.LOCK_EX)
        node.refuses(there, "another node uses this WAL directory")
        os.close(folder)
        node.works(there)


def test_not_mounted(program: str) -> None:
    """The disk of the log is not mounted.  The node must not make a new log in its place."""
    with Mover(program) as node:
        there = node.place("disk")
        node.works(there)
        os.rename(there, there + ".away")
        node.refuses(there, "is its disk mounted?")
        check(not os.path.exists(there), "something was made in its place")
        os.rename(there + ".away", there)
        node.works(None)
