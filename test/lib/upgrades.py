"""The previous release's programs, and the steps of an upgrade.

test/lib/upgrades.py
"""
from __future__ import annotations

import os
import re
import signal
import subprocess
from pathlib import Path

from cluster import Cluster, Member
from node import TOP, Node, check, defined, missing

# The commit of the previous release, which test/cluster/module.mk builds, and its feature level.
LAST, = re.findall(r"^\| Previous \|.* (\w+) \|$", Path(TOP, "doc/reference/versions.md").read_text(), re.M)
LAST_LEVEL = int(defined("LEVEL_OLDEST", "base/format/entry.h"))
LEVEL = int(defined("RUSD_LEVEL", "base/format/entry.h"))
TOO_OLD = "too old for this cluster"


def released(commit: str, name: str = "rusd") -> str:
    """Returns the path of a program of that release.  Building it needs the git history."""
    path = os.path.join(TOP, "build/released/%s-%s" % (name, commit))
    return path if os.path.exists(path) else missing("%s %s" % (name, commit))


def restart(cluster: Cluster, member: Member, program: str) -> None:
    status = member.stop()
    check(status == -signal.SIGTERM, "%s ended with status %s" % (member.name, status))
    member.program = program
    cluster.start([member])


def version_of(node: Node) -> str:
    with open(os.path.join(node.stored, "RUSD_VERSION")) as file:
        return file.read().strip()


def raised(node: Node) -> bool:
    """Only of a directory that an earlier version has made: that of a new cluster has the newest level from the start."""
    return version_of(node) == str(LEVEL)


def ask_ctl(ctl: str, node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([ctl, "--endpoints", node.endpoint] + list(words), stdout=subprocess.PIPE, stderr=subprocess.PIPE, universal_newlines=True)


def finish_upgrade(ctl: str, node: Node) -> str:
    """Returns the output."""
    done = ask_ctl(ctl, node, "finish-upgrade")
    check(done.returncode == 0, "finish-upgrade: " + done.stderr)
    return done.stdout


def refused_by_its_directory(member: Node, last: str) -> None:
    """The last release refuses the directory, which it would misread."""
    program = member.program
    member.stop()
    member.program = last
    member.launch()
    check(member.wait() == 1, "the last release starts on a directory of the new level")
    check(member.logged("a newer rusd or rusdctl wrote it"), "it does not say why")
    member.program = program
