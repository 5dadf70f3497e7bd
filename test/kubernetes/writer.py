#!/usr/bin/python3
"""Puts PREFIX/0, PREFIX/1, ... until it is killed, and prints the time of each acknowledgement.

After an error or a second without a response, it repeats the put on the next endpoint.

test/kubernetes/writer.py
"""
from __future__ import annotations

import argparse
import itertools
import os
import sys
import threading
import time

import grpc

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from node import Client, Tls                                                                # noqa: E402

TIMEOUT = 1.0
INTERVAL = 0.05


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("prefix")
    parser.add_argument("endpoints", nargs="+")
    parser.add_argument("--tls", nargs=3, metavar=("CA", "CERT", "KEY"))
    parser.add_argument("--password")
    args = parser.parse_args()
    pace, number = threading.Event(), 0
    for endpoint in itertools.cycle(args.endpoints):
        client = Client(endpoint, Tls(*args.tls) if args.tls else None)
        try:
            if args.password:
                login = client.message("AuthenticateRequest", name="root", password=args.password)
                client.metadata = (("token", client.unary("Auth/Authenticate")(login, timeout=5 * TIMEOUT).token),)
            while True:
                request = client.message("PutRequest", key=b"%s/%d" % (args.prefix.encode(), number), value=b"x")
                client.unary("KV/Put")(request, timeout=TIMEOUT, metadata=client.metadata)
                print(time.monotonic(), flush=True)
                number += 1
                pace.wait(INTERVAL)
        except grpc.RpcError as error:
            print("%.2f %s: %s" % (time.monotonic(), endpoint, error.details()), file=sys.stderr, flush=True)
        client.close()
        pace.wait(INTERVAL)


main()
