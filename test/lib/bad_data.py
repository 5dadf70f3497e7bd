"""Changes a member's data and corrects the checksums, so that the pages still look valid.

test/lib/bad_data.py
"""
import os
import struct
from typing import List

from cluster import Cluster, Member
from crc import crc32c
from node import Client, check

PAGE, COPY, ROOT = 8192, 4096, 1112
CORRUPT = 2
SOUND, SPOILT = b"a-sound-value", b"a-spoilt-valu"


def spoil(member: Member, old: bytes = SOUND, new: bytes = SPOILT) -> None:
    """Replaces old by new in every page that holds it, under a right checksum.  The member was stopped, so its log is not replayed over the
    change."""
    found = 0
    name, = [name for name in os.listdir(member.stored) if name.startswith("data.")]
    with open(os.path.join(member.stored, name), "r+b") as f:
        data = f.read()
        for number in range(len(data) // PAGE):
            page = data[number * PAGE:(number + 1) * PAGE]
            if old in page:
                page = page.replace(old, new)
                f.seek(number * PAGE)
                f.write(struct.pack("<I", crc32c(page[4:])) + page[4:])
                found += 1
    check(found > 0, "the value is in no page")


def alarms(member: Member) -> List[int]:
    """Ids of the members that have the alarm CORRUPT."""
    client = Client(member.endpoint, member.tls)
    try:
        return sorted(a.memberID for a in client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms if a.alarm == CORRUPT)
    finally:
        client.close()


def write(member: Member, key: bytes, value: bytes) -> int:
    client = Client(member.endpoint, member.tls)
    try:
        return client.put(key, value).header.revision
    finally:
        client.close()


def begun(program: str, flags: List[str], count: int = 3, **options: object) -> Cluster:
    """Starts a cluster that has a value to be changed."""
    cluster = Cluster(program, count, flags=flags, **options)
    cluster.start()
    write(cluster.members["m0"], b"a", SOUND)
    cluster.hashes_agree()
    return cluster
