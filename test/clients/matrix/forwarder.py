"""TCP forwarders between one actor and the members.  They count its requests, and can cut it off or withhold responses.

test/clients/matrix/forwarder.py
"""
from __future__ import annotations

import contextlib
import socket
import struct
import threading
from collections.abc import Callable

from node import free_ports


class Link:
    """One connection."""

    def __init__(self, near: socket.socket, far: socket.socket, responds: threading.Event) -> None:
        self.near, self.far, self.responds = near, far, responds
        self.is_answered = True

    def cut(self) -> None:
        for each in (self.near, self.far):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)


class Forwarder:
    """A connection to ports[i] goes to the first of targets(i) that accepts it."""

    def __init__(self, count: int, targets: Callable[[int], list[int]]) -> None:
        self.ports, self.targets = free_ports(count), targets
        self.round_trips = 0    # unlike requests, they can be counted in every protocol, and through TLS
        self.is_open = True
        self.cuts_if: Callable[[], bool] | None = None          # asked before each response, until it is true
        self.responds = [threading.Event() for _ in self.ports]
        self.resume()
        self.links: set[Link] = set()
        self.listeners = [socket.create_server(("127.0.0.1", port)) for port in self.ports]
        for number in range(count):
            threading.Thread(target=self.accept, args=(number,), daemon=True).start()

    def accept(self, number: int) -> None:
        with contextlib.suppress(OSError), self.listeners[number] as listener:
            while True:
                threading.Thread(target=self.serve, args=(listener.accept()[0], number), daemon=True).start()

    def connect(self, number: int) -> socket.socket | None:
        for port in self.targets(number) if self.is_open else []:
            with contextlib.suppress(OSError):
                return socket.create_connection(("127.0.0.1", port))
        return None

    def serve(self, near: socket.socket, number: int) -> None:
        with near:
            far = self.connect(number)
            if far is None:
                self.round_trips += 1
                near.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                return
            with far:
                for each in (near, far):
                    each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                link = Link(near, far, self.responds[number])
                self.links.add(link)
                if not self.is_open:
                    link.cut()
                responses = threading.Thread(target=self.pass_responses, args=(link,), daemon=True)
                responses.start()
                self.pass_requests(link)
                responses.join()
                self.links.discard(link)

    def pass_requests(self, link: Link) -> None:
        with contextlib.suppress(OSError):
            while data := link.near.recv(1 << 16):
                self.round_trips += link.is_answered
                link.is_answered = False
                link.far.sendall(data)
            link.far.shutdown(socket.SHUT_WR)

    def pass_responses(self, link: Link) -> None:
        """Reads on while it withholds, so that only HTTP/2's flow control stops the server."""
        withheld = bytearray()
        with contextlib.suppress(OSError):
            while True:
                link.far.settimeout(0.1 if withheld else None)
                with contextlib.suppress(TimeoutError):
                    if not (data := link.far.recv(1 << 16)):
                        break
                    withheld += data
                if self.is_cut_here():
                    withheld.clear()
                    break
                if link.responds.is_set():
                    link.is_answered = True
                    link.near.sendall(withheld)
                    withheld.clear()
        link.responds.wait()
        with contextlib.suppress(OSError):
            link.near.sendall(withheld)
        link.cut()

    def is_cut_here(self) -> bool:
        condition = self.cuts_if
        if condition is None or not condition():
            return False
        self.cut()
        self.cuts_if = None
        return True

    def cut(self) -> None:
        for link in list(self.links):
            link.cut()

    def stall(self) -> None:
        """Withholds the responses on the first port."""
        self.responds[0].clear()

    def resume(self) -> None:
        for each in self.responds:
            each.set()

    def close(self) -> None:
        self.is_open = False
        for listener in self.listeners:
            listener.shutdown(socket.SHUT_RDWR)
        self.cut()
        self.resume()
