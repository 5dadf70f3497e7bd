"""Every flag and command on archives is drawn by some plan.  The product's own lists say which exist.

test/operator/drawn.py
"""
from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

import pytest

import readers
from plan import READER_GROUPS, generate

pytestmark = pytest.mark.quick

HERE = Path(__file__).parent
SEEDS = 400
BUCKET = "archive=(bucket|crypt)"
# What a plan must contain, so that a server gets the flag.
SERVER_FLAGS = {
    "archive-command": "archive=command", "archive-dir": "archive=yes", "archive-remote": BUCKET, "rclone-program": BUCKET,
    "archive-timeout": "archive=", "archive-keep-size": "small-backlog=", "backup-interval": "schedule short", "backup-keep": "schedule short",
    "restore-from-archive": "auto-restore=", "restore-source": "stage clone", "restore-to-time": "target time",
    "restore-to-revision": "target revision", "snap-db-interval": "snap-db="}
# The same for a command that only advice leads to.
ADVISED = {"snapshot choose": BUCKET + ".*revert-volumes.*recover"}
ABOUT_ARCHIVES = re.compile(r"^ +(--[a-z-]+)(?=.*(?:archive|rclone|WAL part|recovery target|histories))|^ +(--archive[a-z-]*|--rclone[a-z-]*)", re.M)


@pytest.fixture(scope="module")
def plans():
    return "\n".join(str(generate(seed, True, True, True)) for seed in range(SEEDS))


def options_on_archives(rusdctl, words=()):
    """Yields each command that takes an archive, with the options that concern it."""
    text = subprocess.check_output([rusdctl, *words, "--help"], text=True)
    listed = re.search(r"^Commands:\n(.*?)\n\n", text, re.M | re.S)
    for word in re.findall(r"^  ([a-z-]+) ", listed[1], re.M) if listed else ():
        yield from options_on_archives(rusdctl, (*words, word))
    options = {"".join(found) for found in ABOUT_ARCHIVES.findall(text)}
    if options & set(readers.SOURCE_FLAGS):
        yield " ".join(words), options


def test_server_flags(plans):
    section = re.search(r'RUSD_PARAM_SECTION\("Archive".*?RUSD_PARAM_SECTION', (HERE / "../../src/include/base/utils/configlist.h").read_text(), re.S)
    assert set(re.findall(r'^RUSD_PARAM_\w+\(\w+, "([a-z-]+)"', section[0], re.M)) == SERVER_FLAGS.keys()
    steps = (HERE / "world.py").read_text() + (HERE / "actions.py").read_text()
    assert [flag for flag, pattern in SERVER_FLAGS.items() if not re.search(pattern, plans) or '"%s"' % flag not in steps] == []


def test_commands(program, plans):
    commands = dict(options_on_archives(os.path.join(os.path.dirname(program), "rusdctl")))
    for command, pattern in ADVISED.items():
        assert commands.pop(command) <= set(readers.SOURCE_FLAGS) and re.search(pattern, plans)
    assert commands
    for command, options in commands.items():
        assert any(template.startswith(command) for template in readers.GUIDE), command
        used = " ".join(template for template in readers.GUIDE + readers.OPTIONS if template.startswith(command))
        assert options <= {*re.findall(r"--[a-z-]+", used), *readers.SOURCE_FLAGS}, command
    for kind in "yes", "command", "bucket", "crypt":
        assert all(re.search("archive=%s.*read-archive %d" % (kind, group), plans) for group in range(READER_GROUPS)), kind
