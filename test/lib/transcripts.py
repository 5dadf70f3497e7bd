"""Runs a script of test/regress on a fresh server, and returns its normalized output.

test/lib/transcripts.py
"""
from __future__ import annotations

import argparse
import os
import re
import shlex
import signal
import subprocess
import threading

import node

# Flags, because etcdctl runs scripts too, and scripts test the variables.
TIMEOUTS = ["--command-timeout=%ds" % node.PATIENCE, "--dial-timeout=%ds" % node.PATIENCE]
VARIABLE = re.compile(r"^([A-Z_]+)=(.*)$")


def names_of(server: node.Node, ctl: str) -> list[tuple[str, str]]:
    """[(pattern, name)]: what is the server's own choice."""
    out = subprocess.run([ctl, "--endpoints", server.endpoint, *TIMEOUTS, "member", "list", "-w", "json"], capture_output=True, text=True, check=True).stdout
    cluster, member = ["%x" % int(re.search(r'"%s":(\d+)' % x, out).group(1)) for x in ("cluster_id", "member_id")]
    return [(server.endpoint, "ENDPOINT"), ("127.0.0.1:%d" % server.peer, "PEER"), (cluster, "CLUSTER"), (member, "MEMBER"),
            (str(int(cluster, 16)), "CLUSTER"), (str(int(member, 16)), "MEMBER")]


def plain(text: str, names: list[tuple[str, str]]) -> str:
    for value, name in names:
        text = text.replace(value, name)
    text = re.sub(r"^[+|].*$", lambda m: re.sub(r"-+", "-", re.sub(r" +", " ", m.group())), text, flags=re.M)
    text = re.sub(r'("raft_?[Tt]erm":|"RaftTerm" : )\d+', r"\1N", text)
    text = re.sub(r"^(\| CLUSTER \| MEMBER \| \d+ \| )\d+", r"\1N", text, flags=re.M)
    text = re.sub(r"\| [0-9.]+(ns|µs|ms|s) \|", "| TIME |", text)
    text = re.sub(r'("(?:dbSize\w*|raftIndex|raftAppliedIndex|compact_revision)":)\d+', r"\1N", text)
    text = re.sub(r'(remaining\(|"ttl":)\d+(?=s\)|,"granted-ttl":[1-9])', r"\1N", text)
    text = re.sub(r'("TTL" : )\d+(?=\n"GrantedTTL" : [1-9])', r"\1N", text)
    text = re.sub(r"(Data file |in use |quota )[0-9.]+ [kMGT]?B", r"\1N", text)
    text = re.sub(r"^OpenSSL: \d+\.\d+\.\d+$", "OpenSSL: N", text, flags=re.M)
    text = re.sub(r"(memory used : )-?[0-9.]+", r"\1N", text)
    text = re.sub(r'("hash":|"Hash" : )\d+', r"\1N", text)
    text = re.sub(r'(took = |took |"took":"|"Took" : )[0-9.]+(ns|µs|ms|s)', r"\1TIME", text)
    return text


def learn_leases(text: str, names: list[tuple[str, str]]) -> None:
    """What names LEASE1, LEASE2, ... a command that grants leases adds to names."""
    for found in re.findall(r'^lease ([0-9a-f]{16}) granted with TTL\(\d+s\)$|^"ID" : (\d+)\n"TTL"|"ID":(\d+),"TTL"', text, re.M):
        lease = int(found[0], 16) if found[0] else int(found[1] or found[2])
        if "%016x" % lease not in dict(names):
            name = "LEASE%d" % (1 + sum(n.startswith("LEASE") for _, n in names) // 2)
            names += [("%016x" % lease, name), (str(lease), name)]


def interrupted(command: list[str], lines: int, environment: dict[str, str]) -> subprocess.CompletedProcess[bytes]:
    """What it prints until it has printed so many lines; it does not mind to be interrupted then."""
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment) as process:
        guard = threading.Timer(node.PATIENCE, process.kill)
        guard.start()
        out = b"".join(process.stdout.readline() for _ in range(lines))
        process.send_signal(signal.SIGINT)
        rest, error = process.communicate()
        guard.cancel()
    status = 0 if process.returncode == -signal.SIGINT else process.returncode
    return subprocess.CompletedProcess(command, status, out + rest, error)


def run_command(line: str, stdin: bytes, server: node.Node, ctl: str) -> str:
    """What one command line prints."""
    words, environment = shlex.split(line), {k: v for k, v in os.environ.items() if not re.match("(ETCD|RUSD)CTL_", k)}
    lines = int(words[1]) if words[0] == "@lines" else None
    words = words if lines is None else words[2:]
    while words and VARIABLE.match(words[0]):
        name, value = VARIABLE.match(words.pop(0)).groups()
        environment[name] = value
    if not {"RUSDCTL_ENDPOINTS", "ETCDCTL_ENDPOINTS"} & set(environment):
        environment["ETCDCTL_ENDPOINTS"] = server.endpoint
        if words[0] != "__complete":            # it must come first
            words[:0] = TIMEOUTS
    if lines is not None:
        done = interrupted([ctl] + words, lines, environment)
    else:
        done = subprocess.run([ctl] + words, input=stdin, capture_output=True, env=environment, timeout=4 * node.PATIENCE)
    out = done.stdout.decode("utf-8", "backslashreplace")
    if out and not out.endswith("\n"):
        out += "\n(no newline)\n"
    error = "".join("! %s\n" % x for x in done.stderr.decode("utf-8", "backslashreplace").splitlines())
    return out + error + ("[exit %d]\n" % done.returncode if done.returncode else "")


def run_script(text: str, args: argparse.Namespace, first: str | None) -> str:
    """Everything the script gives, on a fresh server."""
    flags = re.findall(r"^# flags: (.*)$", text, re.M)
    lines, out = text.splitlines(), [first + "\n"] if first else []
    with node.Node(args.server, [x for f in flags for x in f.split()], {"RUSD_QUOTA_MODE": "etcd"}) as server:
        names = names_of(server, args.ctl)
        at = 0
        while at < len(lines):
            line, at = lines[at], at + 1
            out.append(line + "\n")
            if not line.startswith("$ "):
                continue
            stdin = b""
            heredoc = re.match(r"(.*?) <<(\w+)$", line)
            if heredoc:
                line, body = heredoc.group(1), []
                while lines[at] != heredoc.group(2):
                    body.append(lines[at] + "\n")
                    at += 1
                at += 1
                stdin = "".join(body).encode()
                out += body + [heredoc.group(2) + "\n"]
            if line.startswith("$ @restart "):
                server.stop(getattr(signal, line.split()[2]))
                server.start()
            else:
                ids = {name: value for value, name in reversed(names) if name.startswith(("LEASE", "MEMBER"))}
                line = re.sub(r"LEASE\d+|MEMBER", lambda m: ids[m.group()], line[2:])
                text = run_command(line, stdin, server, args.ctl)
                learn_leases(text, names)
                out.append(plain(text, names))
    return "".join(out)
