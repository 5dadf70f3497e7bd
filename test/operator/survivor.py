"""A client that lives through every recovery, with a cached revision, a watch to resume, and a token.

test/operator/survivor.py
"""
from __future__ import annotations

import contextlib
import http.client
import json

from machine import REQUEST_TIMEOUT, Machine, encoded
from violation import Violation
from world import World, Write


def resume_watch(machine: Machine, revision: int) -> str | None:
    """Returns "compacted", "events", or None without an answer."""
    request = {"create_request": {"key": encoded(b"\0"), "range_end": encoded(b"\0"), "start_revision": revision}}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", machine.client, timeout=REQUEST_TIMEOUT)) as connection, \
            contextlib.suppress(OSError, http.client.HTTPException, ValueError):
        connection.request("POST", "/v3/watch", json.dumps(request), {"Authorization": machine.token} if machine.token else {})
        for line in connection.getresponse():
            result = json.loads(line).get("result", {})
            if "compact_revision" in result or "events" in result:
                return "events" if "events" in result else "compacted"
            if not result or result.get("canceled"):
                break
    return None


def check_resumes(world: World, machine: Machine, revision: int, lost: Write) -> None:
    """The machine has acknowledged `revision`, and lacks a write that the client has seen."""
    # Without an archive that knows more, the guarantee needs a correct clock.
    if world.has_wrong_clock:
        return
    may_repeat = world.may_repeat(lost.revision, revision)
    if revision <= lost.revision and not may_repeat:
        raise Violation("repeated", "%s issues revision %d, although the client has seen %d" % (machine.name, revision, lost.revision))
    if not may_repeat and resume_watch(machine, lost.revision + 1) == "events":
        raise Violation("stale-watch", "%s resumes a watch after the lost revision %d" % (machine.name, lost.revision))
    read = {"key": encoded(b"w/")}
    if lost.token and machine.request("/v3/kv/range", read, lost.token)[0] == 200 and machine.request("/v3/kv/range", read)[0] == 400:
        raise Violation("stale-token", "%s accepts a token of the lost history" % machine.name)
    world.note("    the client has survived the loss of revision %d: %s is at %d" % (lost.revision, machine.name, revision))


def check_recovery(world: World, machine: Machine, history: str, revision: int, present: set[int]) -> None:
    """Runs at a volume's first write after a restore or a forcing."""
    volume = machine.volume
    if volume.restored_after is not None:
        seen = [number for number in world.acknowledged if number <= volume.restored_after]
    elif volume.forced_from not in (None, history):
        seen = [number for number, write in world.acknowledged.items() if write.history == volume.forced_from]
    else:
        return
    lost = [world.acknowledged[number] for number in seen if number not in present]
    volume.restored_after = volume.forced_from = None
    if lost:
        check_resumes(world, machine, revision, max(lost, key=lambda write: write.revision))
