"""rusdctl report: a page that a browser shows without an error or a request, and in which names of clients stay text.

The members begin with figures of the last day, made here in format 1 (doc/internals/formats/figures.md), which they convert.

test/regress/report.py
"""
from __future__ import annotations

import html.parser
import math
import os
import re
import shutil
import struct
import subprocess
import time

import pytest

from cluster import Cluster
from crc import crc32c
from node import PATIENCE, Client, Node, check, missing, wait_until

pytestmark = pytest.mark.quick

HOURS, HOUR_BYTES, PLACE_BYTES = 168, 56280, 57344
SAMPLES_AT, WARNINGS_AT = 52856, 54104
MOST_WRITES = 300               # a second, in the figures made here
ALONE = "this member serves alone: new writes are on its disk only"     # with a witness
WIDTHS = (360, 800, 1400)
KEYS = ["<script>document.title='broken'</script>/x", "\"quoted\" 'twice'/x", "=cmd()/x", "مفاتيح/x", "a&amp;b/x", "<img src=http://127.0.0.1:1/x>/x"]


def sample(member: int, minute: int, wall_ms: int, slow_ms: int) -> bytes:
    """Five minutes of a member whose clients work by day, whose disk is slow for a while, and which loses its leader once."""
    load = 1.2 + math.sin(minute / 1440 * 2 * math.pi) + 0.2 * math.sin(minute / 37 + member)
    writes, reads = int(30000 * load / (member + 1)), int(90000 * load / (member + 1))
    slow = member == 1 and minute % 1440 in range(600, 660)
    changed = minute % 1440 == 660
    leads = (member == 0) == (minute % 1440 < 660) and member < 2
    return struct.pack("<13Q", wall_ms, reads, writes, reads * 900, writes * 700, writes // 8, (slow_ms if slow else 2 + member * 63) * 1000000, int(changed),
                       3 if slow else 0, int(leads), 300000000 + minute % 10080 * 9000, 210000000 + minute % 60 * 500000, 40 + int(8 * load) + member)


def make_figures(path: str, member: int, now: float, slow_ms: int = 512) -> None:
    """The file of a member that has run since yesterday."""
    hours = int(now // 3600)
    with open(path, "wb") as f:
        f.write(b"rusd figures 1\n\0" + struct.pack("<2Q", HOURS, HOUR_BYTES))
        f.truncate(4096 + (HOURS + 1) * PLACE_BYTES)
        for hour in range(hours - 25, hours + 1):
            record = bytearray(HOUR_BYTES)
            struct.pack_into("<2Q", record, 8, hour, 1)
            for i in range(12):
                end = hour * 3600 + (i + 1) * 300
                if end < now:
                    record[SAMPLES_AT + 104 * i:SAMPLES_AT + 104 * (i + 1)] = sample(member, end // 60, end * 1000 - 1, slow_ms)
            if member == 2 and hour == hours - 3:
                # It stopped one second after a step had begun, which has the writes of the five seconds before.
                struct.pack_into("<3Q", record, SAMPLES_AT, hour * 3600000 + 1000, 0, 5 * MOST_WRITES)
            if member == 1 and hour % 24 == 10:
                struct.pack_into("<2Q120s", record, WARNINGS_AT, 36, hour * 3600000 + 900000, b"slow fdatasync")
            if member == 0 and hour in (hours - 3, hours - 2):
                struct.pack_into("<2Q120s", record, WARNINGS_AT, 2, hour * 3600000, ALONE.encode())
            if member == 2 and hour > hours - 6:
                for i in range(10):
                    struct.pack_into("<2Q120s", record, WARNINGS_AT + 136 * i, 1, hour * 3600000, b"warning %d of hour %d \x1b[2J" % (i, hour))
            if member == 0:
                struct.pack_into("<Q", record, SAMPLES_AT + 8 * 8, 20)       # more warnings than messages
            struct.pack_into("<Q", record, 0, crc32c(bytes(record[8:])))
            f.seek(4096 + hour % HOURS * PLACE_BYTES)
            f.write(record)


class Page(html.parser.HTMLParser):
    """The elements of a page, and its text."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.names: set[str] = set()
        self.links: list[str] = []
        self.text = ""
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.names.add(tag)
        self.links += [value or "" for name, value in attrs if name in ("src", "href", "srcset", "action")]

    def handle_data(self, data: str) -> None:
        self.text += data


def without_network() -> list[str]:
    """What runs a program in a namespace that has no network.  A browser asks its maker for news at each start, and must not get that far."""
    return ["unshare", "--net"] if os.geteuid() == 0 else ["unshare", "--map-current-user", "--net"]


def browse(browser: str, page: str, width: int, directory: str) -> str:
    """Shows the page in a window of that width.  Returns the document as the browser has it then."""
    log = os.path.join(directory, "net.json")
    flags = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
             "--host-resolver-rules=MAP * ~NOTFOUND", "--hide-scrollbars", "--user-data-dir=" + os.path.join(directory, "profile"), "--window-size=%d,2600" % width]
    if os.geteuid() == 0:
        flags.append("--no-sandbox")
    shown = subprocess.run([*without_network(), browser, *flags, "--enable-logging=stderr", "--log-net-log=" + log, "--dump-dom", "file://" + page], capture_output=True, text=True,
                           timeout=2 * PATIENCE)
    check(shown.returncode == 0, shown.stderr[-2000:])
    # The browser's own pages write to the same console.
    complaints = [line for line in re.findall(r".*CONSOLE.*", shown.stderr) if not re.search(r", source: chrome://\S* \(\d+\)$", line)]
    check(not complaints, "the browser complains: %s" % complaints)
    with open(log) as f:
        asked = {url for url in re.findall(r'"url":"(https?://[^"]*)"', f.read()) if not re.match(r"https?://[a-z0-9.-]*\.(google|googleapis)\.com/", url)}
    check(not asked, "the page makes the browser ask for %s" % asked)
    subprocess.run([*without_network(), browser, *flags, "--screenshot=%s/report-%d.png" % (directory, width), "file://" + page], capture_output=True, timeout=2 * PATIENCE, check=True)
    return shown.stdout


@pytest.fixture
def cluster(server):
    with Cluster(server, 3, flags=["--log-level=warn"], names=["etcd-a", "etcd-b", "etcd-c"]) as made:
        for number, member in enumerate(made.members.values()):
            os.makedirs(member.stored, mode=0o700, exist_ok=True)
            make_figures(os.path.join(member.stored, "figures"), number, time.time())
        made.start()
        yield made


def make_report(ctl: str, cluster: Cluster, *words: str) -> str:
    member = next(iter(cluster.members.values()))
    done = subprocess.run([ctl, "--endpoints", member.endpoint, "report", *words], capture_output=True, text=True)
    check(done.returncode == 0, done.stderr)
    return done.stdout


def report_with(ctl: str, cluster: Cluster, words: str) -> str:
    """A member serves before it has read its file of figures."""
    return wait_until(lambda: (text := make_report(ctl, cluster)) and words in text and text, "the report has: " + words, every=0.5)


def names_stay_text(ctl: str, cluster: Cluster) -> None:
    member = next(iter(cluster.members.values()))
    client = Client(member.endpoint)
    for number, key in enumerate(KEYS):
        for _ in range(10 + number):
            client.put(key.encode(), b"v" * 100)
    client.close()

    def page_with_all() -> Page | None:
        page = Page(make_report(ctl, cluster))
        return page if all(key[:key.index("/") + 1] in page.text for key in KEYS) else None
    page = wait_until(page_with_all, "all keys are there as text", every=0.5)
    check(not page.names & {"script", "img", "iframe", "object", "form"}, "elements that are not ours: %s" % page.names)
    check(page.links == ["data:,"], "the page leads elsewhere: %s" % page.links)


def rates_are_no_higher(ctl: str, cluster: Cluster) -> None:
    highest = re.search(r"Writes <b>up to (\d+)", make_report(ctl, cluster))
    check(highest and int(highest[1]) <= MOST_WRITES, "a short step has too high a rate: %s" % highest)


def no_longer_than_a_week(ctl: str, cluster: Cluster) -> None:
    def begins(since: str) -> str:
        return re.search(r"<p class=dim>(.*?) to ", make_report(ctl, cluster, "--since", since))[1]
    check(begins("8760h") == begins("168h") != begins("24h"), "the axis is longer than what members know")
    member = next(iter(cluster.members.values()))
    for since in ("0s", "-1h"):
        done = subprocess.run([ctl, "--endpoints", member.endpoint, "report", "--since", since], capture_output=True, text=True)
        check(done.returncode == 128 and done.stdout == "" and "invalid --since" in done.stderr, "%s: %s" % (since, done))


def redacted(ctl: str, cluster: Cluster) -> None:
    text = make_report(ctl, cluster, "--redact")
    for word in ("=cmd()", "127.0.0.1", "script&gt;", *cluster.members):
        check(word not in text, "%s is in a redacted report" % word)
    check("prefix 1" in text and "client 1" in text and "member 1" in text, "numbers take the place of names")


def test_page(ctl, cluster):
    """The first step writes the keys, and waits for the statistics that the others need."""
    for step in (names_stay_text, rates_are_no_higher, no_longer_than_a_week, redacted):
        step(ctl, cluster)


def test_young(server: str, ctl: str) -> None:
    """The page of a node that has just begun has no empty hours."""
    with Cluster(server, 1) as cluster:
        cluster.start()
        first, last = re.search(r"<p class=dim>(.*?) to (.*?) \(", make_report(ctl, cluster)).groups()
        now = time.time()           # after the report, because its first step may begin while rusdctl runs
        minutes = {time.strftime("%d %b %H:%M", time.localtime(now - 60 * ago)) for ago in range(7)}
        check(first in minutes, "it is from %s to %s" % (first, last))


def test_slow_disks(ctl: str, cluster: Cluster) -> None:
    """A disk is called slow if it certainly was, and no limit is told that the member does not know."""
    member = list(cluster.members.values())[1]
    text = report_with(ctl, cluster, "a WAL sync took up to 512 ms")
    check("took up to 128 ms" not in text, "one of 128 ms may have taken 65 ms")
    member.stop()
    make_figures(os.path.join(member.stored, "figures"), 1, time.time(), 16384)
    member.start()
    text = report_with(ctl, cluster, "took more than 8 s, around")
    check("16384 ms" not in text, "a sync that took very long")


def test_served_alone(ctl: str, cluster: Cluster) -> None:
    """The hours are added up, and the other members are not named."""
    told = re.findall("<li>(.*) logged (.*), most recently around .*:\\d\\d: (.*).</li>", report_with(ctl, cluster, "logged"))
    check(told == [("<bdi>etcd-a</bdi>", "4 times", ALONE)], "it tells %s" % told)


def test_warnings(ctl: str, cluster: Cluster) -> None:
    """Every warning that is counted is listed, and no escape sequence reaches a terminal."""
    def rows_of(text: str) -> list[tuple[str, str]]:
        return re.findall(r"<bdi>(\d+)</bdi></td><td class=text>(.*?)</td>", text)
    text = wait_until(lambda: (page := make_report(ctl, cluster)) and "warning 0" in page and "other messages" in page and page, "the members have read their files")
    rows = rows_of(text)
    check(sum(int(lines) for lines, _ in rows) == int(re.search(r"(\d+) warnings in the logs", text)[1]), rows)
    check(sum(message.endswith(r"\x1b[2J") for _, message in rows) == 60 and "\x1b" not in text, rows)
    check([lines for lines, message in rows if message == ALONE] == ["4"], rows)


def test_without_a_member(ctl: str, cluster: Cluster) -> None:
    """The page has the figures of the others, and both the page and the exit status tell that one is missing."""
    first, *_, last = cluster.members.values()
    last.stop()
    done = subprocess.run([ctl, "--endpoints", first.endpoint, "report"], capture_output=True, text=True)
    last.start()
    check(done.returncode != 0, "the exit status tells that a member is missing")
    check(Page(done.stdout).text.count("returned no statistics") == 1, done.stdout[-2000:])


def test_refused(ctl: str, cluster: Cluster) -> None:
    """Nobody takes an empty page for a report."""
    def words(member: Node) -> list[str]:
        return [ctl, "--endpoints", member.endpoint]
    first, *others = cluster.members.values()
    for line in ("user add root:r", "user grant-role root root", "user add alice:a", "auth enable"):
        subprocess.run([*words(first), *line.split()], capture_output=True, check=True)
    for member in others:           # each gives its own figures, until it knows that users have to log in
        subprocess.run([*words(member), "--user", "root:r", "get", "k"], capture_output=True, check=True)
    done = subprocess.run([*words(first), "--user", "alice:a", "report"], capture_output=True, text=True)
    check(done.returncode != 0 and done.stdout == "", "there is no page: %s" % done.stdout[:200])
    check(done.stderr.count("\n") == 1 and "permission denied" in done.stderr, done.stderr)


@pytest.fixture
def browser():
    if subprocess.run([*without_network(), "true"], capture_output=True).returncode != 0:
        pytest.skip("a browser can be kept from the network only where namespaces are allowed")
    return shutil.which(os.environ.get("CHROMIUM") or "chromium") or missing("chromium")


@pytest.mark.slow
@pytest.mark.plain
@pytest.mark.busy
def test_in_a_browser(browser: str, ctl: str, cluster: Cluster, directory: str) -> None:
    """No width causes an error or a request.  SCREENSHOTS names a directory that keeps the page and its screenshots."""
    directory = os.path.abspath(os.environ.get("SCREENSHOTS") or directory)
    os.makedirs(directory, exist_ok=True)
    names_stay_text(ctl, cluster)
    page = os.path.join(directory, "report.html")
    with open(page, "w") as f:
        f.write(make_report(ctl, cluster))
    for width in WIDTHS:
        document = browse(browser, page, width, directory)
        check("<title>Report of an etcd cluster</title>" in document, "a key has changed the page")
        check(document.count("<path class=\"m1\"") == 10, "each chart has a line for each member")
