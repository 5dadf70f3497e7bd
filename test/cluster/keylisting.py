"""rusdctl ls against a model, its cost and its failures, and the completion of keys in real shells [ctl-17].

test/cluster/keylisting.py
"""
import base64
import collections
import contextlib
import fnmatch
import json
import os
import pty
import random
import select
import shutil
import signal
import subprocess

import pytest

from keytools import Store, command, on_terminal
from node import PATIENCE, Node, missing

pytestmark = pytest.mark.slow

USAGE, UNSUPPORTED = 128, 4


@pytest.fixture
def store(ctl, node):
    return Store(ctl, node)


@pytest.fixture(params=["rusd", "etcd"])
def any_store(request, ctl, program):
    with Node(program if request.param == "rusd" else request.getfixturevalue("etcd")) as node:
        yield Store(ctl, node)


def put_keys(store, keys):
    keys = list(keys)
    for start in range(0, len(keys), 128):
        puts = [{"request_put": {"key": key, "value": b"v"}} for key in keys[start:start + 128]]
        store.client.call("KV/Txn", store.client.message("TxnRequest", success=puts))


def listed(store, *words):
    """Returns (name, count or None, depth) for each line."""
    entries = json.loads(subprocess.check_output(command(store, "ls", "-w", "json", *words), timeout=PATIENCE))["entries"]
    return [(base64.b64decode(item.get("prefix") or item["key"]), item.get("count"), item["depth"]) for item in entries]


def model(keys, prefix, delimiter, depth, level=1):
    groups, lines = collections.defaultdict(list), []
    for key in sorted(key for key in keys if key.startswith(prefix)):
        at = key.find(delimiter, len(prefix)) if delimiter else -1
        groups[(key, False) if at < 0 else (key[:at + len(delimiter)], True)].append(key)
    for (name, is_prefix), members in groups.items():
        lines.append((name, len(members) if is_prefix else None, level))
        if is_prefix and level < depth:
            lines += model(members, name, delimiter, depth, level + 1)
    return lines


def test_model(any_store, seed):
    store, rng = any_store, random.Random(seed)
    pieces = [b"/", b"/", b"/", b"a", b"a", b"b", b"0", b".", b"\0", b"\xff", b"\n", b"::", b":"]
    keys, states = set(), {}
    for _ in range(3):
        new = {b"".join(rng.choices(pieces, k=rng.randint(1, 7))) for _ in range(600)}
        put_keys(store, sorted(new))
        keys |= new
        for key in rng.sample(sorted(keys), 20):
            store.delete(key)
            keys.remove(key)
        states[store.revision()] = sorted(keys)
    for _ in range(120):
        revision = rng.choice(list(states))
        prefix = rng.choice(states[revision])[:rng.choice([0, 0, 1, 1, 2, 3])].split(b"\0")[0]
        delimiter = rng.choice([b"/", b"/", b"/", b"::", b"//", b"\xff", b""])
        depth, depth_words = rng.choice([(1, []), (1, []), (2, ["--depth=2"]), (3, ["--recursive", "--depth=3"]), (99, ["--recursive"])])
        pattern = rng.choice([None] * 6 + [b"*a", b"*/?", b"/a*", b"/a", prefix + b"*", prefix + b"/*[ab]*"])
        words = [b"--delimiter=" + delimiter, *depth_words, *([b"--match=" + pattern] if pattern else []),
                 *(["--rev=%d" % revision] if revision != max(states) else []), "--", prefix]
        matching = [key for key in states[revision] if pattern is None or fnmatch.fnmatchcase(key, pattern)]
        assert listed(store, *words) == model(matching, prefix, delimiter, depth), words


def requests_for(store, *words):
    done = store.run("ls", "--debug", *words)
    return done.stderr.count("KV/Range"), len(done.stdout.splitlines())


def test_requests_follow_the_lines(any_store):
    store, costs = any_store, []
    for size in (50, 1500):
        put_keys(store, (b"/registry/kind-%d/space-%d/%d" % (kind, space, i) for kind in range(5) for space in range(2) for i in range(size)))
        costs.append([requests_for(store, "/registry/"), requests_for(store, "--depth=2", "/registry/"), requests_for(store, "--match=/registry/*")])
        assert listed(store, "/registry/")[0] == (b"/registry/kind-0/", 2 * size, 1)
    assert costs[0] == costs[1] and all(0 < requests <= lines + 1 for requests, lines in costs[1]), costs
    # Keys and small sub-prefixes come in pages.
    requests, lines = requests_for(store, "--recursive")
    assert lines > 15000 and requests < 50
    keys = [kv.key for kv in store.client.range(b"\0", b"\0").kvs if kv.key.endswith(b"7")]
    assert listed(store, "--recursive", "--match=*7") == model(keys, b"", b"/", 99)


def test_text_and_usage(store):
    put_keys(store, [b"/a", b"/a/", b"/a//x", b"/a/b/c", b"/a/b/d", b"/e\x1b[2J"])
    assert store.run("ls").stdout == "/  (6 keys)\n"
    assert store.run("ls", "/").stdout == "/a\n/a/  (4 keys)\n/e\x1b[2J\n"
    assert store.run("ls", "-r", "/a/").stdout == "/a/\n/a//  (1 key)\n  /a//x\n/a/b/  (2 keys)\n  /a/b/c\n  /a/b/d\n"
    assert store.run("ls", "--match=/a/b/?").stdout == "/a/b/c\n/a/b/d\n"
    assert "whole keys" in store.run("ls", "/a/", "--match=b*").stderr
    assert on_terminal(command(store, "ls", "/e"))[1] == b"/e\\x1b[2J\r\n"
    assert json.loads(store.run("ls", "-w", "json", "none").stdout) == {"entries": [], "revision": store.revision()}
    for words in (["a", "b"], ["--depth=0"], ["--rev=-1"], ["--match="], ["--match=["]):
        store.run("ls", *words, status=USAGE)
    store.run("ls", "-w", "table", status=UNSUPPORTED)
    assert "future revision" in store.run("ls", "--rev=99", status=1).stderr


@pytest.mark.parametrize("event", ["delete", "compaction", "closed pipe"])
def test_event_during_a_listing(store, event):
    """The listing waits for its reader long before the last page."""
    keys = [b"%06d" % i + b"x" * 100 for i in range(6000)]
    put_keys(store, keys)
    with subprocess.Popen(command(store, "ls"), stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout.readline() == keys[0] + b"\n"
        store.delete(b"\0", b"\0")
        if event == "compaction":
            store.compact()
        rest = process.stdout.close() if event == "closed pipe" else process.stdout.read().split()
        status, errors = process.wait(PATIENCE), process.stderr.read()
    if event == "delete":
        assert (status, rest) == (0, keys[1:])
    elif event == "compaction":
        assert status == 1 and b"is incomplete" in errors and b"compacted" in errors and rest == keys[1:len(rest) + 1]
    else:
        assert (status, errors) == (141, b"")


def test_huge_keys(any_store):
    """A page of them exceeds the limit for responses, and two of them that for requests."""
    keys = [b"%02d" % i for i in range(16)] + [b"k" * 1_300_000 + b"%d/%02d" % (i // 20, i) for i in range(30)]
    for key in keys:
        any_store.client.put(key, b"")
    assert listed(any_store) == model(keys, b"", b"/", 1)
    assert listed(any_store, "k") == model(keys, b"k", b"/", 1)


def add_reader(store):
    for words in ("user add root:pw", "user grant-role root root", "user add app:pw", "role add app", "user grant-role app app",
                  "role grant-permission app read /app/ --prefix", "role grant-permission app read /one", "auth enable"):
        store.run(*words.split())


def test_permissions(any_store):
    store = any_store
    put_keys(store, [b"/app/%s/%d" % (name, i) for name in (b"a", b"\x7f") for i in range(40)] + [b"/app0", b"/one"])
    add_reader(store)
    assert listed(store, "--user=app:pw", "/app/") == [(b"/app/a/", 40, 1), (b"/app/\x7f/", 40, 1)]
    assert listed(store, "--user=app:pw", "/", "--match=/app/*1") == [(b"/app/", 8, 1)]
    assert listed(store, "--user=app:pw", "--match=/one") == [(b"/one", None, 1)]
    done = store.run("ls", "--user=app:pw", "/", status=1)
    assert "permission denied" in done.stderr and done.stdout == ""


# ---- completion ----

# Lifts the time limit, which a busy machine may exceed.
UNLIMITED = ("env", "--block-signal=ALRM")


def candidates(store, *words, wrapper=UNLIMITED, **variables):
    environment = {**os.environ, "ETCDCTL_ENDPOINTS": store.node.endpoint, **variables}
    done = subprocess.run([*wrapper, store.ctl, "__complete", *words], input="pw\n", capture_output=True, text=True, env=environment, timeout=PATIENCE)
    assert done.stderr == ""
    return [line.split("\t")[0] for line in done.stdout.splitlines()]


def offers(store, expected, *words, **variables):
    assert candidates(store, *words, **variables) == expected, words


def test_candidates(store, tmp_path):
    put_keys(store, [b"/app/a", b"/app/b/c", b"/app/$(x)", b"/app/\x1b", b"/app/n\0", b"--prefix", *(b"many-%04d" % i for i in range(1100))])
    for name in ("get", "del", "ls", "history", "watch"):
        offers(store, ["/app/$(x)", "/app/a", "/app/b/"], name, "/app/")
    offers(store, ["/app/$(x)", "/app/a", "/app/b/"], "-w", "json", "get", "--prefix", "/app/")
    offers(store, ["many-%04d" % i for i in range(1001)] + ["m"], "del", "m")
    assert "--prefix" not in candidates(store, "del", "")
    for words in (["put", "/"], ["help", "get", "/"], ["get", "--rev", "/"], ["watch", "a", "--", "/"], ["get", "--cacert=/none", "/"]):
        assert candidates(store, *words) == [], words
    add_reader(store)
    (tmp_path / "password").write_text("pw\n")
    offers(store, ["/app/a"], "get", "--user=app", "--password-file", str(tmp_path / "password"), "/app/a")
    offers(store, ["/app/a"], "get", "/app/a", ETCDCTL_USER="app:pw")
    assert candidates(store, "get", "--user=app", "/app/a") == []


def test_completion_gives_up(store):
    store.client.put(b"key", b"")
    os.kill(store.node.process.pid, signal.SIGSTOP)
    try:
        assert candidates(store, "get", "--dial-timeout=1h", "--command-timeout=1h", "k", wrapper=()) == []
    finally:
        os.kill(store.node.process.pid, signal.SIGCONT)


SHELLS = {"bash": (["--norc", "-i"], ". <(rusdctl completion bash)"),
          "zsh": (["-f", "-i"], "setopt interactivecomments; autoload -U compinit; compinit -u -D; . <(rusdctl completion zsh)"),
          "fish": (["--no-config", "-i"], "rusdctl completion fish | source")}
# What is typed before the tab, and the key that the command must then get.
TYPED = [("/1", "/1$(touch expanded)"), ("'/1", "/1$(touch expanded)"), ('"/1', "/1$(touch expanded)"), ("/1\\$", "/1$(touch expanded)"),
         ("/2", "/2`touch expanded`; \\ *"), ('"/2', "/2`touch expanded`; \\ *"), ("/3", "/3 it's \"x\" !! {a,b} (touch expanded)"),
         ("/3\\ i", "/3 it's \"x\" !! {a,b} (touch expanded)"), ("/4:a=", "/4:a=b@c ü"), ("/5\t", "/5 dir/$HOME"), ("'/5 d\t", "/5 dir/$HOME"),
         ("/6", "/6=")]


@contextlib.contextmanager
def interactive(name, directory, variables):
    """Yields a function that types a line, and returns when it has run."""
    program = shutil.which(name) or missing(name)
    master, slave = pty.openpty()
    environment = dict(variables, HOME=str(directory), TERM="dumb" if name == "bash" else "xterm", LANG="C.UTF-8")
    process = subprocess.Popen(["setsid", "--ctty", program, *SHELLS[name][0]], stdin=slave, stdout=slave, stderr=slave, cwd=directory, env=environment)

    def enter(line):
        os.write(master, line.encode() + b"; printf '<%s>' done\n")
        shown = b""
        while b"<done>" not in shown:
            assert select.select([master], [], [], PATIENCE)[0], shown
            shown += os.read(master, 4096)
    try:
        enter(SHELLS[name][1])
        yield enter
    finally:
        process.kill()
        process.wait()
        os.close(master)
        os.close(slave)


@contextlib.contextmanager
def completing(store, directory, shell):
    """Yields a function that types the arguments of rusdctl get, and returns those that arrive."""
    wrapper = directory / "bin" / "rusdctl"
    wrapper.parent.mkdir()
    wrapper.write_text('#!/bin/sh\ncase $1 in\nget) shift; printf "%%s\\n" "$@" >got ;;\n'
                       '*) exec %s %s "$@" ;;\nesac\n' % (" ".join(UNLIMITED), os.path.abspath(store.ctl)))
    wrapper.chmod(0o755)

    def get(typed):
        enter("rusdctl get " + typed)
        assert not (directory / "expanded").exists(), typed
        got = (directory / "got").read_text().splitlines()
        (directory / "got").unlink()
        return got
    with interactive(shell, directory, {"PATH": "%s:%s" % (wrapper.parent, os.environ["PATH"]), "ETCDCTL_ENDPOINTS": store.node.endpoint}) as enter:
        yield get


@pytest.mark.parametrize("shell", list(SHELLS))
def test_shell_quotes_keys(store, tmp_path, shell):
    put_keys(store, sorted({key.encode() for _, key in TYPED}))
    with completing(store, tmp_path, shell) as get:
        for typed, key in TYPED:
            assert get(typed + "\t") == [key], typed


# The editing functions that insert other completions than a single one, and how to bind them to Ctrl-T.
MODES = {"bash": ["bind '\\C-t: %s'" % name for name in ("insert-completions", "menu-complete", "menu-complete-backward")],
         "zsh": ["bindkey ^T menu-complete", "bindkey ^T reverse-menu-complete",
                 "zle -C all complete-word _generic; zstyle ':completion:all:*' completer _all_matches _complete; "
                 "zstyle ':completion:all:*' insert true; bindkey ^T all"],
         "fish": ["bind \\ct complete complete"]}


@pytest.mark.parametrize("shell", list(SHELLS))
def test_other_completion_modes(store, tmp_path, shell):
    """Whatever gets inserted, the command receives whole keys, and nothing else runs.  bash may insert nothing within a word, and zsh within quotes."""
    keys = {prefix + rest for prefix in ("jobs/", "a:b/") for rest in ("$(touch expanded)", "`touch expanded`", "(touch expanded)", "\\;touch expanded;", "a b")}
    put_keys(store, sorted(key.encode() for key in keys))
    with completing(store, tmp_path, shell) as get:
        for mode in MODES[shell]:
            get("x; " + mode)
            for before, quote, after in (("", "", "jobs/"), ("", "'", "jobs/"), ("", '"', "jobs/"), ("jo", "'", "bs/"), ("", "", "a:b/"), ("", "'", "a:b/")):
                # Some modes leave the quote open, so the line ends in a comment that can close it.
                got = [word.removesuffix("#").strip() for word in get("%s%s%s\x14 #%s\n:" % (before, quote, after, quote))]
                assert set(got) <= keys or (got == [before + after] and (before or ":" in after or (quote and shell == "zsh"))), (mode, quote, got)
            if shell != "fish":
                get("x; : `rusdctl get jobs/\x14\x14\x14 `; : `rusdctl get jobs/\\\\\x14 `")


@pytest.mark.parametrize("locale", ["C", "C.UTF-8"])
@pytest.mark.parametrize("shell", ["sh", "bash", "zsh -f", "fish --no-config"])
def test_quoting(build, seed, tmp_path, shell, locale):
    """Random words of advised commands pass through each shell unchanged."""
    if not shutil.which(shell.split()[0]):
        missing(shell.split()[0])
    subprocess.run([build + "/test/unit/test_shellcommand"], check=True, timeout=PATIENCE,
                   env=dict(os.environ, TEST_SHELL=shell, TEST_SEED=str(seed), LC_ALL=locale, HOME=str(tmp_path)))
