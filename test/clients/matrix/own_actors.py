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


def patroni(name: str, column: str, python: str, needs: str = "") -> Actor:
    """Its view is the list of members."""
    return Actor(name, column, (python, script("patroni")), needs, locks=("leader",), early_password=True, uses_json=True, lease_key="data/members/holder",
                 encode=lambda name, value: ("data/members/" + name, json.dumps({"state": value})))


ACTORS = [
    Actor("python-etcd3", "python-etcd3", (DEBIAN_PYTHON, script("etcd3")), DEBIAN_PACKAGES + "etcd3", locks=("lock",), password_needs_tls=True, one_endpoint=True,
          grants=("/locks/python-etcd3/",)),
    Actor("aetcd", "aetcd", (CURRENT, script("aetcd")), locks=("lock",), has_tls=False, one_endpoint=True),
    Actor("etcd3gw", "etcd3gw", (CURRENT, script("etcd3gw")), locks=("lock",), uses_json=True, one_endpoint=True, grants=("/locks/etcd3gw/",)),
    patroni("patroni", "Patroni", os.path.join(BUILT, "patroni", "bin", "python")),
    patroni("patroni-debian", "Patroni", DEBIAN_PYTHON, DEBIAN_PACKAGES + "patroni"),
    Actor("rusdctl", "rusdctl", (sys.executable, script("rusdctl")), locks=("lock", "elect"), early_password=True),
]
