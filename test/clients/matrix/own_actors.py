"""The actors that are written in Python.

test/clients/matrix/own_actors.py
"""
from __future__ import annotations

import json
import os
import sys

from actor import BUILT, HERE, Actor
from node import DEBIAN_PYTHON

DEBIAN_PACKAGES = "/usr/lib/python3/dist-packages/"
CURRENT = os.path.join(BUILT, "python", "bin", "python")


def script(name: str) -> str:
    return os.path.join(HERE, "python", "with_%s.py" % name)


def patroni(name: str, python: str, **fields) -> Actor:
    """Its view is the list of members."""
    return Actor(name, "Patroni", (python, script("patroni")), locks=("leader",), uses_json=True, lease_key="data/members/holder",
                 encode=lambda name, value: ("data/members/" + name, json.dumps({"state": value})), **fields)


ACTORS = [
    Actor("python-etcd3", "python-etcd3", (DEBIAN_PYTHON, script("etcd3")), DEBIAN_PACKAGES + "etcd3", locks=("lock",), password_needs_tls=True, one_endpoint=True,
          grants=("/locks/python-etcd3/",)),
    Actor("aetcd", "aetcd", (CURRENT, script("aetcd")), locks=("lock",), has_tls=False, one_endpoint=True),
    Actor("etcd3gw", "etcd3gw", (CURRENT, script("etcd3gw")), locks=("lock",), uses_json=True, one_endpoint=True, grants=("/locks/etcd3gw/",)),
    patroni("patroni", os.path.join(BUILT, "patroni", "bin", "python"), early_password=True),
    # It recognizes "authentication is not enabled" only in a field that etcd 3.6 has dropped.
    patroni("patroni-debian", DEBIAN_PYTHON, needs=DEBIAN_PACKAGES + "patroni"),
    Actor("rusdctl", "rusdctl", (sys.executable, script("rusdctl")), locks=("lock", "elect"), early_password=True),
]
