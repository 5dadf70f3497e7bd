"""test/lint/prose finds each kind of fault in a small tree, and accepts the tree without it.

test/lint/manual_rules.py
"""
from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from node import TOP

pytestmark = [pytest.mark.smoke, pytest.mark.plain]

TREE = {"doc/README.md": "[Guide](guide.md), [changelog](changelog.md)\n",
        "doc/changelog.md": "## 0.21.0\n\n## 0.20.0\n\n## 0.17.1\n",
        "README": "3.7.1-rusd.0.20.0.1 on 0.0.0.0, 10.0.0.1 or 127.0.0.1 takes 0.15 s\n",
        "doc/guide.md": "# A topic\n\nIt prints `applying stands still`:\n\n    D7 KV-1\n",
        "contrib/uses": "doc/guide.md#a-topic (doc/guide.md, A topic) /usr/share/doc/rusd/guide.md\n"}
FAULTS = [("contrib/helm/templates/NOTES.txt", "see doc/guide.md#gone", "has no heading #gone"),
          ("contrib/helm/templates/_checks.tpl", '{{ fail "see doc/gone.md" }}', "does not exist"),
          ("contrib/monitoring/dashboard.json", '"Runbook: doc/guide.md, RusdGone."', "has no heading #rusdgone"),
          ("debian/rusd.postinst", "See /usr/share/doc/rusd/gone.md.", "doc/gone.md does not exist"),
          ("src/a.c", '"(doc/guide.md, Another topic)"', "has no heading #another-topic"),
          ("doc/rusd.1", ".Pa doc/long\\-gone.md", "doc/long-gone.md does not exist"),
          ("doc/reference/new.md", "# New", "does not list doc/reference/new.md"),
          ("doc/guide.md", "word\n" * 24000, "move details to doc/reference"),
          ("doc/guide.md", "| A cell (D7) |", '"D7": say it in plain words'),
          ("README", "Since 0.17.1.", '"0.17.1" is older than the previous release'),
          ("doc/rusd.1", "etcd:3.7.1-rusd.0.19.0.1", '"0.19.0" is older than the previous release'),
          ("contrib/helm/values.yaml", "# before rusd 0.16", '"rusd 0.16" is older than the previous release'),
          ("doc/guide.md", "See KV-45.", '"KV-45": say it in plain words'),
          ("doc/guide.md", "Then applying stands\nstill.", '"stands still": say it in plain words')]


def lint(top: Path, files: dict[str, str]) -> subprocess.CompletedProcess[str]:
    for name, text in files.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(text)
    return subprocess.run([os.path.join(TOP, "test/lint/prose"), *files], cwd=top, capture_output=True, text=True, check=False)


def test_sound_tree(tmp_path: Path) -> None:
    done = lint(tmp_path, TREE)
    assert done.returncode == 0, done.stdout + done.stderr


def test_changelog_is_not_counted(tmp_path: Path) -> None:
    done = lint(tmp_path, TREE | {"doc/changelog.md": TREE["doc/changelog.md"] + "word\n" * 24000})
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("name, text, message", FAULTS, ids=range(len(FAULTS)))
def test_fault(tmp_path: Path, name: str, text: str, message: str) -> None:
    done = lint(tmp_path, TREE | {name: TREE.get(name, "") + "\n" + text + "\n"})
    assert done.returncode == 1 and message in done.stdout, done.stdout + done.stderr
