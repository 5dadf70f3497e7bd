"""The steps of doc/reference/credentials.md, for the tests that execute them.

test/lib/procedures.py
"""
from __future__ import annotations

import re
from pathlib import Path

from node import TOP


def steps(title: str) -> list[tuple[list[str], str]]:
    """Returns the shell blocks below a heading, each with the machines that run it."""
    parts = re.split(r"^##+ (.*)\n", Path(TOP, "doc/reference/credentials.md").read_text(), flags=re.M)
    blocks = re.findall(r"^```sh *([\w ]*)\n(.*?)^```$", parts[parts.index(title) + 1], re.M | re.S)
    assert blocks, title
    return [(machines.split(), script) for machines, script in blocks]
