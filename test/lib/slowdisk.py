"""Delays the syncs of any program, by seccomp user notification (seccomp_unotify(2)).  Needs Linux 5.19.

test/lib/slowdisk.py
"""
from __future__ import annotations

import collections
import contextlib
import ctypes
import fcntl
import functools
import math
import os
import select
import struct
import threading
import time

from filtered import ALLOW, EQUAL, LOAD, NUMBER, RETURN, numbers

# From linux/seccomp.h.
SET_MODE_FILTER, NEW_LISTENER, WAIT_KILLABLE_RECV, USER_NOTIF, CONTINUE = 1, 1 << 3, 1 << 5, 0x7FC00000, 1
NOTIF_RECV, NOTIF_SEND, NOTIF_SIZE = 0xC0502100, 0xC0182101, 80

PAUSED = math.inf
POLL_INTERVAL = 0.2             # until a shorter delay or close() is noticed
syscall_numbers = functools.cache(numbers)


def intercept_syncs() -> int:
    """Installs a filter in the calling thread, and returns its listener."""
    calls = syscall_numbers()
    steps = [(LOAD, 0, 0, NUMBER), (EQUAL, 2, 0, calls["fsync"]), (EQUAL, 1, 0, calls["fdatasync"]), (RETURN, 0, 0, ALLOW), (RETURN, 0, 0, USER_NOTIF)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    # As with a real disk, only a fatal signal ends the wait.
    listener = ctypes.CDLL(None, use_errno=True).syscall(calls["seccomp"], SET_MODE_FILTER, NEW_LISTENER | WAIT_KILLABLE_RECV,
                                                         struct.pack("HP", len(steps), ctypes.addressof(code)))
    if listener < 0:
        raise OSError(ctypes.get_errno(), "could not intercept syncs, which needs root and Linux 5.19")
    return listener


class SlowDisk:
    """Affects the thread that creates it, and all processes that this thread starts."""

    def __init__(self) -> None:
        self.delay = 0.0                # seconds per sync, or PAUSED; also applies to waiting syncs
        self.is_real = False            # otherwise a sync only waits, so that other users of the real disk cannot slow it
        self.longest = 0.0              # of the completed syncs
        self.waiting = collections.deque()
        self.is_closed = False
        self.listener = intercept_syncs()
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def serve(self) -> None:
        while not self.is_closed:
            remaining = self.waiting[0][0] + self.delay - time.monotonic() if self.waiting else math.inf
            with contextlib.suppress(FileNotFoundError, InterruptedError):      # ENOENT: a signal has ended the call
                if remaining <= 0:
                    began, call = self.waiting.popleft()
                    self.longest = max(self.longest, time.monotonic() - began)
                    fcntl.ioctl(self.listener, NOTIF_SEND, struct.pack("8sqiI", call, 0, 0, CONTINUE if self.is_real else 0))
                elif select.select([self.listener], [], [], min(remaining, POLL_INTERVAL))[0]:
                    call = fcntl.ioctl(self.listener, NOTIF_RECV, bytes(NOTIF_SIZE))[:8]
                    self.waiting.append((time.monotonic(), call))

    def close(self) -> None:
        self.is_closed = True
        self.thread.join()
        os.close(self.listener)
