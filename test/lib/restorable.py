"""Waits until the archive restores a revision.

rusd_archive_revision alone does not show that.  It stays 0 with --archive-command, a new backup can raise it before the revision's part has
arrived, and it ignores other members' uploads.  So the staging directory is read too, which works for every kind of archive.

test/lib/restorable.py
"""
from __future__ import annotations

import contextlib
import re
from pathlib import Path

from node import PATIENCE, Node, wait_until

POLL = 0.1                      # seconds; each scrape may fork a backend


def uses_command(member: Node) -> bool:
    """The last flag counts, and an empty one disables the command."""
    words = [str(word) for word in member.argv()]
    commands = [member.environment.get("RUSD_ARCHIVE_COMMAND")]
    for word, following in zip(words, [*words[1:], ""]):
        name, equals, value = word.partition("=")
        if name == "--archive-command":
            commands.append(value if equals else following)
    return bool(commands[-1])


def staged_backups(member: Node) -> set[tuple[Path, int]]:
    """Includes the times, because the next backup of an idle member has the same name."""
    found = set()
    for path in Path(member.stored, "archive").glob("[0-9a-f]*.db*"):
        with contextlib.suppress(FileNotFoundError):
            found.add((path, path.stat().st_mtime_ns))
    return found


def has_copied_parts(member: Node, index: int) -> bool:
    """Parts leave in order, and the newest one that has left stays as a marker [archive-2]."""
    markers = (re.fullmatch(r"\w{16}-(\w{16})\.part\.done", path.name) for path in Path(member.stored, "archive").glob("*.done"))
    return any(int(marker[1], 16) >= index for marker in markers if marker)


def wait_restorable(revision: int, *members: Node, limit: float = PATIENCE) -> int:
    """Waits until the archive has a backup, and the parts from there through `revision`.  The members may then be killed.

    One of the members must have copied or verified those parts.  Pass only one to wait for its own view, and all that share a bucket to
    wait for their uploads of the first backup too.  Returns that member's rusd_archive_revision.

    A restore to exactly this revision also needs a backup that is no later, so call this before the write as well.  Until a further point
    is archived, `snapshot list` may show the revision only as "or later".  Files that the test has removed count until a check misses them.
    """
    def has_applied(member: Node) -> bool:
        return member.metrics()["etcd_debugging_mvcc_current_revision"] >= revision

    first = wait_until(lambda: next(filter(has_applied, members), None), "revision %d is applied" % revision, limit, POLL)
    index = int(first.metrics()["etcd_server_proposals_applied_total"])

    def report() -> dict[str, float] | None:
        for member in members:
            if has_copied_parts(member, index):
                metrics = member.metrics()
                # A discarded part leaves a marker too.  With a command, only the conditions show that gap, or a backup that has failed.
                is_healthy = not any(metrics.get('rusd_condition{condition="archive-%s"}' % name) for name in ("behind", "failing", "stopped"))
                if is_healthy if uses_command(member) else metrics["rusd_archive_revision"] >= revision:
                    return metrics
        return None

    def wait_for_report() -> int:
        return int(wait_until(report, "revision %d is archived, up to index %d" % (revision, index), limit, POLL)["rusd_archive_revision"])

    reported = wait_for_report()
    # The local backend of rclone 1.60 overwrites a backup in place, and removes it if two uploads mix.  Members skip a backup that they
    # stage from now on, unless it is due.  A single member's metric vouches for its first backup, and a test may be holding a later one.
    pending = {member: staged_backups(member) for member in members if len(members) > 1 or uses_command(member)}
    if not any(pending.values()):
        return reported
    wait_until(lambda: not any(backups & staged_backups(member) for member, backups in pending.items()), "the staged backups are stored", limit, POLL)
    return wait_for_report()
