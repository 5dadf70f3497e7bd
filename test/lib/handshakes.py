"""TLS handshakes with a server, and the certificate files and keys behind them.

test/lib/handshakes.py
"""
from __future__ import annotations

import os
import shutil
import socket
import ssl
import subprocess
from typing import Any

from node import PATIENCE, Tls


def ask(port: int, context: ssl.SSLContext, session: ssl.SSLSession | None = None, host: str = "127.0.0.1",
        path: str = "/version", source: str = "127.0.0.1") -> tuple[int, ssl.SSLSession | None, bool]:
    """Sends a GET.  Returns (status, session, whether it was resumed).  Raises OSError if the connection is refused."""
    with socket.create_connection(("127.0.0.1", port), PATIENCE, (source, 0)) as plain:
        with context.wrap_socket(plain, server_hostname=host, session=session) as s:
            s.sendall(b"GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n" % path.encode())
            answer = b""
            while True:
                got = s.recv(65536)
                if not got:
                    break
                answer += got
            if not answer.startswith(b"HTTP/1.1 200"):
                raise ConnectionResetError("no answer: %r" % answer[:60])
            return 200, s.session, s.session_reused


def refusal(port: int, context: ssl.SSLContext, **named: Any) -> str | None:
    """Returns why the connection is refused, or None."""
    try:
        ask(port, context, **named)
        return None
    except OSError as error:
        return str(error) or type(error).__name__


def join_files(path: str, *sources: str) -> None:
    with open(path, "wb") as out:
        for source in sources:
            with open(source, "rb") as f:
                shutil.copyfileobj(f, out)


def replace(path: str, by: str) -> None:
    shutil.copy(by, path + ".new")
    os.rename(path + ".new", path)


def serial_shown(port: int, tls: Tls, host: str = "localhost") -> str:
    with socket.create_connection(("127.0.0.1", port), PATIENCE) as plain, tls.context().wrap_socket(plain, server_hostname=host) as s:
        return s.getpeercert()["serialNumber"]


def serial_of(path: str) -> str:
    text = subprocess.run(["openssl", "x509", "-in", path, "-noout", "-serial"], capture_output=True, text=True, check=True).stdout
    return text.strip().split("=")[1]


def has_any(pid: int, secrets: list[bytes]) -> bool:
    """Whether one of them is in memory that the process may write."""
    with open("/proc/%d/maps" % pid) as maps, open("/proc/%d/mem" % pid, "rb", 0) as memory:
        for line in maps:
            place, rights = line.split()[:2]
            low, high = [int(x, 16) for x in place.split("-")]
            if not rights.startswith("rw") or "memfd" in line or "[v" in line or high - low > 64 << 20:
                continue
            memory.seek(low)
            try:
                held = memory.read(high - low)
            except OSError:
                continue
            if any(secret in held for secret in secrets):
                return True
    return False
