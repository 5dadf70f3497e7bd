"""--decoder of rusdctl get, watch and history, and history --diff [ctl-19].

test/cluster/decoders.py
"""
import base64
import contextlib
import json
import os
import subprocess
import tty

import pytest

from keytools import Store
from node import PATIENCE, Node, standing_still, wait_until

pytestmark = pytest.mark.slow

USAGE, UNSUPPORTED = 128, 4
UPPER = "--decoder=tr a-z A-Z"
# Fails on the value "bad", after some output.
PICKY = "--decoder=sh -c 'read v; echo \"<$v>\"; [ $v != bad ] || { printf \"no\\033good\" >&2; exit 3; }'"


@pytest.fixture
def store(ctl, node):
    return Store(ctl, node)


@contextlib.contextmanager
def running(store, *words, **options):
    with subprocess.Popen([store.ctl, "--endpoints", store.node.endpoint, *words], **{"stdout": subprocess.PIPE, **options}) as process:
        try:
            yield process
        finally:
            process.kill()


def lines(process, count):
    return b"".join(process.stdout.readline() for _ in range(count))


def history(store, *words, **options):
    """Returns the output without the time and revision columns."""
    return [line[32:] if line[:1].isdigit() or line.startswith("unknown") else line
            for line in store.run("history", *words, **options).stdout.splitlines()]


def test_formats(store):
    store.fill({b"a": b"one\n", b"b": b"two"})
    assert store.run("get", "a", "c", UPPER).stdout == "a\nONE\nb\nTWO\n"
    assert store.run("get", "a", "c", UPPER, "--print-value-only").stdout == "ONE\nTWO\n"
    assert store.run("get", "b", UPPER, "--hex").stdout == "\\x62\n\\x54\\x57\\x4f\n"
    assert '"Value" : "ONE\\n"' in store.run("get", "a", UPPER, "-w", "fields").stdout
    assert "| ONE\\x0a |" in store.run("get", "a", UPPER, "-w", "table").stdout
    assert base64.b64decode(json.loads(store.run("get", "a", UPPER, "-w", "json").stdout)["kvs"][0]["value"]) == b"ONE\n"
    assert base64.b64decode(json.loads(store.run("history", "b", UPPER, "-w", "json").stdout)["changes"][0]["value"]) == b"TWO"
    store.run("get", "a", UPPER, "-w", "protobuf", status=UNSUPPORTED)
    store.run("get", "a", UPPER, "--keys-only", status=USAGE)
    for command in (["get", "none"], ["watch", "none"], ["watch", "-i"], ["history", "none"]):
        for decoder in ("", " ", "''", "'cat", "no-such-decoder", "/etc/passwd"):
            assert "--decoder" in store.run(*command, "--decoder", decoder, status=USAGE).stderr


def test_failure_does_not_end_the_listing(store):
    store.fill({b"a": b"x", b"b": b"bad", b"c": b"$(y)"})
    done = store.run("get", "a", "d", PICKY, status=1)
    assert done.stdout == "a\n<x>\nb\nbad\nc\n<$(y)>\n"
    assert 'no\\x1bgood\nWarning: sh failed on "b" at revision 3: exit status 3\n' in done.stderr
    assert history(store, "--all", PICKY, status=1) == ['PUT     "a"', "<x>", 'PUT     "b"  "bad"', 'PUT     "c"', "<$(y)>"]
    store.delete(b"a")
    with running(store, "watch", "a", "d", "--rev=3", "--prev-kv", PICKY) as watch:
        assert lines(watch, 11) == b"PUT\nb\nbad\nPUT\nc\n<$(y)>\nDELETE\na\n<x>\na\n\n"


def test_unruly_decoders(store, tmp_path):
    large = "0123456789" * 100000
    store.fill({b"a": large.encode()})
    assert store.run("get", "a", "--decoder=cat").stdout == "a\n%s\n" % large
    assert store.run("get", "a", "--decoder=echo unread").stdout == "a\nunread\n"
    for decoder, reason in (("yes", "more than 64 MiB"), ("sh -c 'yes >&2'", "more than 64 MiB"), ("sh -c 'kill $$'", "signal: terminated")):
        done = store.run("get", "a", "--decoder", decoder, "--command-timeout=60s", status=1)
        assert done.stdout == "a\n%s\n" % large and reason in done.stderr and len(done.stderr) < 2000
    # The lock is free again only if the decoder's children have been killed too.
    hanging = "--decoder=flock %s/lock sh -c 'sleep 600; :'" % tmp_path
    assert "timed out after 2s" in store.run("get", "a", hanging, "--command-timeout=2s", status=1).stderr
    subprocess.run(["flock", tmp_path / "lock", "true"], check=True, timeout=PATIENCE)


def test_terminal_gets_no_control_characters(store):
    store.fill({b"k\x1b": b"a\x1b[2J\xff\0\n\tb\n"})
    for words in (["get", "--decoder=cat"], ["get", "--decoder=false"], ["watch", "--rev=1", "--decoder=cat"], ["history", "--decoder=cat"]):
        master, terminal = os.openpty()
        tty.setraw(terminal)
        with running(store, *words, "k", "--prefix", stdout=terminal), open(master, "rb") as screen:
            os.close(terminal)
            seen = b""
            while not seen.endswith(b"b\n") or b"\t" not in seen:
                seen += screen.readline()
        assert b"\x1b" not in seen and b"k\\x1b" in seen and seen.endswith(b"\na\\x1b[2J\\xff\\x00\n\tb\n")


def test_diff(store, tmp_path):
    for value in (b"a\nb", b"a\nc\0", b"a\nc\0"):
        store.client.put(b"k", value)
    store.delete(b"k")
    expected = ['PUT     "k"', "--- /dev/null", "+++ revision 2", "@@ -0,0 +1,2 @@", "+A", "+B",
                'PUT     "k"', "--- revision 2", "+++ revision 3", "@@ -1,2 +1,2 @@", " A", "-B", "+C\\x00",
                'PUT     "k"',
                'DELETE  "k"', "--- revision 4", "+++ /dev/null", "@@ -1,2 +0,0 @@", "-A", "-C\\x00"]
    assert history(store, "k", "--diff", UPPER, wrapper=["env", "TMPDIR=/nonexistent"]) == expected
    store.run("snapshot", "save", tmp_path / "db")
    assert history(store, "k", "--diff", UPPER, "--snapshot", tmp_path / "db") == expected
    assert json.loads(store.run("history", "k", "--diff", UPPER, "-w", "json").stdout)["changes"][1]["diff"] == "\n".join(expected[7:13])
    for value in (b"x", b"bad", b"y"):
        store.client.put(b"p", value)
    assert [line for line in history(store, "p", "--diff", PICKY, status=1) if line[1] not in "U+-@"] == ["+<x>", "-x", "+bad", "-bad", "+y"]
    store.run("compaction", "--physical", store.revision())
    assert history(store, "p", "--diff")[1] == "--- unknown (compacted)"
    assert '"diff": executable file not found' in store.run("history", "p", "--diff", wrapper=["env", "PATH=/nonexistent"], status=1).stderr


@pytest.mark.parametrize("command", ["watch", "history"])
def test_slow_decoder_outlasts_the_connection(ctl, program, tmp_path, command):
    """A stopped process answers no ping.  The command resumes, and shows each change once."""
    with Node(program, ["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=1s"]) as node:
        store = Store(ctl, node)
        store.fill({b"k%d" % number: b"%d" % number for number in range(5)})
        gated = "--decoder=sh -c 'touch {0}/began; until [ -e {0}/open ]; do sleep 0.1; done; cat'".format(tmp_path)
        with running(store, command, "k", "--prefix", gated, "--command-timeout=10m", *["--rev=1"] * (command == "watch")) as process:
            wait_until((tmp_path / "began").exists, "the decoder")
            with standing_still(process.pid):
                wait_until(lambda: '"Watches" : 1' not in store.run("activity", "-w", "fields").stdout, "the server closes the connection", every=0.5)
            (tmp_path / "open").touch()
            store.client.put(b"k5", b"5")
            shown = lines(process, 6 * 3).splitlines()
        assert [int(line) for line in shown if line.isdigit()] == list(range(6 if command == "watch" else 5))
