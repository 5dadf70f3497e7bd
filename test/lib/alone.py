"""A test whose network and whose files below /etc are its own: names lead where it says, and nobody else is asked.

    @pytest.mark.alone                      runs the test in a new process with namespaces of its own
    alone.put("/etc/hosts", "127.0.0.1 localhost\\n")

Needs root.

test/lib/alone.py
"""
from __future__ import annotations

import fcntl
import os
import socket
import struct
import subprocess
import tempfile

SIOCSIFFLAGS, IFF_UP = 0x8914, 1
MARK = "TEST_IS_ALONE"
COMMAND = ["unshare", "-m", "-n", "env", MARK + "=1"]
files: dict[str, str] = {}


def is_inside() -> bool:
    return MARK in os.environ


def enter() -> str | None:
    """Prepares the namespaces from inside.  Outside, returns the reason why none can be made, if so."""
    if is_inside():
        with socket.socket() as s:
            fcntl.ioctl(s, SIOCSIFFLAGS, struct.pack("16sH14x", b"lo", IFF_UP))
        return None
    tried = subprocess.run([*COMMAND, "true"], capture_output=True, text=True)
    return None if tried.returncode == 0 else "no namespaces can be made here: " + tried.stderr.strip()


def put(path: str, text: str) -> None:
    """Replaces the content of a file for this program and its children."""
    assert is_inside(), "this would change the machine's file"
    if path not in files:
        handle, files[path] = tempfile.mkstemp(prefix="rusd-alone.")
        os.close(handle)
        os.chmod(files[path], 0o644)
        subprocess.run(["mount", "--bind", files[path], path], check=True)
        os.unlink(files[path])
    with open(path, "w") as f:
        f.write(text)
