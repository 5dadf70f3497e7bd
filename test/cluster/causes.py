"""Why was it slow, who did it, and what changed?  The commands of doc/monitoring.md find each cause.

test/cluster/causes.py
"""
from __future__ import annotations

import html
import json
import os
import re
import subprocess
import sys
import time
from typing import Any

import pytest

from node import PATIENCE, TOP, Client, Node, check, standing_still, wait_until

pytestmark = pytest.mark.slow

SETTINGS = b"/app/settings"
HOSTILE = b"/<script>\x1b[2J\xff/" + b"k" * 80
PODS, POD_BYTES, SCANS = 200, 5000, 30
STALL = 1


def commands(question: str) -> list[str]:
    with open(os.path.join(TOP, "doc", "monitoring.md")) as f:
        section = f.read().split("\n### %s\n" % question)[1].split("\n#")[0]
    return re.findall(r"^    \$ (rusdctl .*)$", section, re.M)


def shell(ctl: str, node: Node, line: str, user: str = "root:r") -> subprocess.CompletedProcess[str]:
    environment = dict(os.environ, PATH=os.path.dirname(os.path.abspath(ctl)) + ":" + os.environ["PATH"], ETCDCTL_ENDPOINTS=node.endpoint, ETCDCTL_USER=user)
    return subprocess.run(line, shell=True, cwd=os.environ["TMPDIR"], env=environment, capture_output=True, text=True, timeout=PATIENCE)


def run(ctl: str, node: Node, line: str, user: str = "root:r") -> str:
    done = shell(ctl, node, line, user)
    check(done.returncode == 0, "%s: %s" % (line, done.stderr))
    return done.stdout


def client_of(ctl: str, node: Node, user: str) -> Client:
    for line in ("user add '%s:p'" % user, "user grant-role '%s' all" % user):
        run(ctl, node, "rusdctl " + line)
    client = Client(node.endpoint).connect()
    client.log_in(user, "p")
    return client


def let_pass(seconds: float) -> None:
    """Lets a fault last."""
    end = time.monotonic() + seconds
    wait_until(lambda: time.monotonic() > end, "the end of the fault", every=0.05)


def stall_disk(node: Node, patient: Client, hasty: Client) -> None:
    with standing_still(*node.of_kind("walwriter")):
        calls = [client.begin("KV/Put", client.message("PutRequest", key=key, value=b"secret")) for client, key in ((patient, SETTINGS + b"-lock"), (hasty, HOSTILE))]
        wait_until(lambda: node.metrics()["etcd_server_proposals_pending"] >= 2, "the puts are in the Raft log")
        let_pass(STALL)
        calls[1].cancel()
        wait_until(lambda: node.metrics().get('etcd_server_request_duration_seconds_count{success="false",type="Put"}'), "the canceled put is counted")
    calls[0].result()


def slowest_requests(page: str) -> dict[str, list[str]]:
    """{client: the cells of its slowest request}"""
    table = page.partition("<h2>Slowest requests</h2>")[2].partition("</table>")[0]
    rows = [[html.unescape(re.sub("<.*?>", "", cell)) for cell in re.findall("<td.*?>(.*?)</td>", row)] for row in table.split("<tr>")[2:]]
    return {row[4]: row for row in reversed(rows)}


def first_rows(output: str) -> list[str]:
    """The first prefix and the first client of usage --writers."""
    return [re.split(r"  +", row)[-1] for row in re.findall(r"^ *WRITTEN .*\n(.*)", output, re.M)]


def clients(ctl: str, node: Node, options: str = "") -> dict[str, dict[str, Any]]:
    response = json.loads(run(ctl, node, "rusdctl usage --writers -w json " + options))[0]["Traffic"]
    return {size["name"].removeprefix("127.0.0.1 "): size for size in response.get("clients", [])}


def why_was_it_slow(ctl: str, node: Node) -> None:
    def report() -> str | None:
        run(ctl, node, *commands("Why was it slow?"))
        page = run(ctl, node, "cat report.html")
        is_charted = re.search(r"Slowest request <b>(up to \d{4} ms|more than)", page)
        return page if is_charted and {"127.0.0.1 app", "127.0.0.1 <i>hasty"} <= slowest_requests(page).keys() else None
    page = wait_until(report, "the report charts the stall, and lists both puts", every=0.5)
    patient, hasty = (slowest_requests(page)["127.0.0.1 " + user] for user in ("app", "<i>hasty"))
    check(patient[:2] == ["/app/settings-lock", "Put"] and patient[5] == "OK" and patient[7].endswith("for WAL sync"), patient)
    check("<script>" in hasty[0] and hasty[0].endswith("...") and hasty[5] == "Canceled" and "for commit" in hasty[7], hasty)
    check(not re.search("<script|<i>|\x1b|secret", page), "the page has a value, or a name that is not text")
    check(not re.search("hasty|settings|script", run(ctl, node, "rusdctl report --redact")), "a redacted report has names")


def who_did_it(ctl: str, node: Node) -> None:
    def counted() -> dict[str, dict[str, Any]] | None:
        found = clients(ctl, node)
        return found if found.get("scanner", {}).get("reads") == SCANS and found.get("watcher", {}).get("events") == PODS else None
    found = wait_until(counted, "all scans and events are counted", every=0.5)
    scanner, watcher = found["scanner"], found["watcher"]
    check(scanner["examined_bytes"] == SCANS * PODS * (POD_BYTES + len("/registry/pods/default/000")), scanner)
    check(scanner["read_bytes"] < SCANS * 2 * POD_BYTES and scanner["time_ns"] > 0, scanner)
    check(PODS * POD_BYTES < watcher["event_bytes"] < PODS * (POD_BYTES + 100) and "reads" not in watcher, watcher)
    outputs = {re.search(r"--sort (\w+)", line)[1]: run(ctl, node, line) for line in commands("Who did it?")}
    check(first_rows(outputs["examined"]) == ["pods", "127.0.0.1 scanner"], outputs)
    check(first_rows(outputs["watched"])[1] == "127.0.0.1 watcher", outputs)
    check(first_rows(outputs["written"]) == ["/app/", "127.0.0.1 app"], outputs)
    for key, field in ("time", "time_ns"), ("events", "events"), ("read", "read_bytes"), ("reads", "reads"), ("writes", "writes"):
        values = [size.get(field, 0) for size in clients(ctl, node, "--limit 3 --sort " + key).values()]
        check(len(values) == 3 and values == sorted(values, reverse=True) and values[0] > 0, "%s: %s" % (key, values))
    check("\x1b" not in run(ctl, node, "rusdctl usage --writers --limit 100"), "a key reaches the terminal")
    for line in "usage --sort time", "report":
        check("permission denied" in shell(ctl, node, "rusdctl " + line, "scanner:p").stderr, "a user may run " + line)


def what_changed(ctl: str, node: Node) -> None:
    line, = commands("What changed?")
    output = run(ctl, node, line.replace("jq -S .", sys.executable + " -m json.tool --sort-keys --indent 2"))       # the tests do not need jq
    check(re.search(r'^   "image": "web",\n-  "replicas": 3\n\+  "replicas": 0$', output, re.M), output)


def test_three_questions(ctl: str, node: Node) -> None:
    for line in ("user add root:r", "user grant-role root root", "role add all", "role grant-permission all readwrite --prefix /", "auth enable"):
        run(ctl, node, "rusdctl " + line, user="")
    app, hasty, loader, scanner, watcher = (client_of(ctl, node, user) for user in ("app", "<i>hasty", "loader", "scanner", "watcher"))
    send, responses = watcher.duplex("Watch/Watch")
    send(watcher.message("WatchRequest", create_request={"key": b"/registry/pods/", "range_end": b"/registry/pods0"}))
    check(next(responses).created, "the watch is not created")
    for number in range(PODS):
        loader.put(b"/registry/pods/default/%03d" % number, b"v" * POD_BYTES)
        check(len(next(responses).events) == 1, "the put has no event")
    for _ in range(SCANS):
        scanner.range(b"/registry/pods/", b"/registry/pods0", limit=1, sort_order=2, sort_target=3)
    for replicas in 3, 0:
        app.put(SETTINGS, json.dumps({"image": "web", "replicas": replicas}).encode())
    stall_disk(node, app, hasty)
    why_was_it_slow(ctl, node)
    who_did_it(ctl, node)
    what_changed(ctl, node)


@pytest.mark.parametrize("writes", [False, True])
def test_comparisons_are_scans(ctl: str, node: Node, writes: bool) -> None:
    """If the transaction writes, it is the applier that scans."""
    client = Client(node.endpoint).connect()
    for number in range(10):
        client.put(b"a/%d" % number, b"v" * 997)
    client.call("KV/Txn", client.message("TxnRequest", compare=[{"key": b"a/", "range_end": b"a0", "version": 1}],
                                         success=[{"request_put": {"key": b"b"}}] * writes))
    client.put(b"c", b"")
    wait_until(lambda: clients(ctl, node).get("127.0.0.1", {}).get("writes") == 11 + writes, "the puts are counted", every=0.5)
    check(clients(ctl, node, "a/")["127.0.0.1"].get("examined_bytes") == clients(ctl, node)["127.0.0.1"].get("examined_bytes") == 10000, clients(ctl, node))


def test_period(ctl: str, program: str) -> None:
    """The statistics of a new member begin with its start, however early --since is."""
    before = time.time()
    with Node(program) as node:
        def since(text: str) -> int:
            return int(re.search(r'"Since" : (\d+)', run(ctl, node, "rusdctl usage --writers -w fields --since " + text, user=""))[1])
        run(ctl, node, "rusdctl put a/b c", user="")
        wait_until(lambda: "a/" in run(ctl, node, "rusdctl usage --writers", user=""), "the put is counted", every=0.5)
        check(before - 1 < since("24h") / 1000 < time.time(), "the period begins before the member")
        check(since("24h") == since("0") == since("2020-01-01T00:00:00Z") == since(time.strftime("%H:%M", time.localtime(before - 60))), "the periods differ")
        check("Using --since 2020-01-01T00:00:00Z" in shell(ctl, node, "rusdctl usage --since 2020-01-01T01:00:00+01", user="").stderr, "the time is not shown")
        check(len({run(ctl, node, "rusdctl usage -w fields --since=%s | grep Since" % text, user="") for text in ("5m", "-5m", "'5 minutes ago'")}) == 1, "the periods differ")
        for options, message in ("--since 2099-01-01T00:00:00Z", "is in the future"), ("--since soon", "is not a time"), ("--sort size", "invalid --sort"):
            done = shell(ctl, node, "rusdctl usage " + options, user="")
            check(done.returncode != 0 and message in done.stderr and not done.stdout, done)
