#!/usr/bin/env python3
"""Trains a compression dictionary on training.xz with zstd's fastCover, and writes its raw content (README here).

    train.py OUTPUT

test/kubernetes/corpus/train.py
"""
from __future__ import annotations

import random
import re
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))
import kubeobjects                                  # noqa: E402
from workloads import MARK                          # noqa: E402

SIZE = 32768
SETTINGS = "k=1000,d=8"
# Text that no other cluster has: UIDs, digests, times, addresses, host names and object names.
UNIQUE = re.compile(rb"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{16,}|\d{4}-\d\d-\d\dT[\d:.]+|\d+(\.\d+){3}(:\d+)?"
                    rb"|(?<=\x08)[\x80-\xff]{4}(?=[\x06\x07]\x10)"            # the seconds of a protobuf time
                    rb"|(registry\.)?example\.com|localhost[\w/:.-]*|(?<=kube-api-access-)\w{5}|%s[a-z0-9-]*" % MARK.encode(), re.I)
# The header of a zstd dictionary ends with these three initial repeat offsets (RFC 8878, section 5).
HEADER_END = struct.pack("<3I", 1, 4, 8)


def samples(objects: Iterable[kubeobjects.Stored]) -> list[bytes]:
    """Shuffled, because the trainer takes one segment from each stretch of its input."""
    found = [UNIQUE.sub(b"", one.value) for one in objects if one.resource != "secrets" and b"-----BEGIN" not in one.value]
    random.Random(1).shuffle(found)
    return found


def train(values: list[bytes], settings: str = SETTINGS, size: int = SIZE) -> bytes:
    with tempfile.TemporaryDirectory() as directory:
        for number, value in enumerate(values):
            Path(directory, str(number)).write_bytes(value)
        # The limit includes the header, which is dropped.  The least useful content comes first.
        subprocess.run(["zstd", "-q", "--train-fastcover=%s,f=22,split=100" % settings, "--maxdict=%d" % (size + 512), "-o", "trained", *map(str, range(len(values)))],
                       cwd=directory, check=True)
        return Path(directory, "trained").read_bytes().split(HEADER_END, 1)[1][-size:]


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    Path(sys.argv[1]).write_bytes(train(samples(kubeobjects.read("training"))))
