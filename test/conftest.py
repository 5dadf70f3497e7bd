"""Options, fixtures and reporting of all tests.  See doc/internals/contributing.md.

test/conftest.py
"""
from __future__ import annotations

import argparse
import collections
import contextlib
import os
import pathlib
import resource
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile

import pytest

import alone
import node as nodes
import tap
from certs import Authority
from cluster import Cluster
from node import PATIENCE, TOP, Client, Node, alive, children_of, free_ports, missing, send, title_of

pytest_plugins = ["tiers"]
# Programs that tests run as clients.
collect_ignore = ["clients/etcd3_script.py", "clients/survive_etcd3.py", "clients/survive_etcdctl.py", "clients/matrix/python", "kubernetes/writer.py"]

# Python 3.14's default.  Debian 13 warns at each extraction without it.
if hasattr(tarfile, "data_filter"):
    tarfile.TarFile.extraction_filter = staticmethod(tarfile.data_filter)

TMPFS = "/dev/shm"
TMPFS_PER_CORE = 3 << 30

totals = collections.Counter()


def pytest_addoption(parser):
    parser.addoption("--build", default="build/gcc", help="the build directory to test")
    parser.addoption("--server", help="another server than the build's rusd, such as etcd")


# ---- programs ----

@pytest.fixture(scope="session")
def build(pytestconfig):
    return os.path.join(TOP, pytestconfig.option.build)


@pytest.fixture
def program(request, build):
    """The server's path."""
    if request.config.option.server:
        return os.path.abspath(shutil.which(request.config.option.server) or request.config.option.server)
    if request.node.get_closest_marker("inject") and "-inject" not in os.path.basename(build):
        build += "-inject"
    return build + "/rusd"


@pytest.fixture
def server(program):
    return program


@pytest.fixture(scope="session")
def ctl(build):
    return build + "/rusdctl"


@pytest.fixture(scope="session")
def waldump(build):
    return build + "/rusd_waldump"


@pytest.fixture(scope="session")
def etcd():
    return shutil.which(os.environ.get("ETCD") or "etcd") or missing("etcd")


@pytest.fixture(scope="session")
def etcdctl():
    return shutil.which(os.environ.get("ETCDCTL") or "etcdctl") or missing("etcdctl")


@pytest.fixture
def seed():
    """Fixed, so that every run of the gate is the same.  make check-fresh-seeds draws another."""
    value = int(os.environ.get("SEED") or 1)
    print("SEED=%d" % value)
    return value


@pytest.fixture
def options(build, program, ctl, waldump, seed):
    return argparse.Namespace(server=program, ctl=ctl, waldump=waldump, witness=build + "/rusd_witness", seed=seed)


@pytest.fixture
def run_tap(record_property):
    """Runs a program that prints TAP.  Each of its cases counts in the last line."""
    return lambda *argv, **environment: record_property("cases", tap.run(argv, **environment))


# ---- servers and clients ----

def arguments_of(request, marker):
    found = request.node.get_closest_marker(marker)
    return found.kwargs if found else {}


@pytest.fixture
def node(request, program):
    with Node(program, **arguments_of(request, "node")) as started:
        yield started


@pytest.fixture
def cluster(request, program):
    """Three members behind the router, unless the marker says otherwise."""
    with Cluster(program, **{"count": 3, "seed": 1, **arguments_of(request, "cluster")}) as started:
        started.start()
        yield started


@pytest.fixture
def client(node):
    return Client(node.endpoint, node.tls).connect()


@pytest.fixture
def ports():
    """A client port and a peer port."""
    return free_ports(2)


@pytest.fixture
def authority(directory):
    return Authority(directory, "authority")


# ---- isolation ----

denials = []


def keep_denials(event, arguments):
    """Most logs are removed before their test ends, so a tree is searched just before its removal."""
    if event == "shutil.rmtree":
        denials.extend(nodes.denials_under(arguments[0]))


sys.addaudithook(keep_denials)


def descendants(pid):
    return [found for child in children_of(pid) for found in (child, *descendants(child))]


@pytest.fixture(scope="session")
def tmpfs_directory(pytestconfig):
    """None in a container whose /dev/shm is missing or small, or cannot hold the tests' scripts."""
    if not os.access(TMPFS, os.W_OK):
        return None
    found = os.statvfs(TMPFS)
    needed = TMPFS_PER_CORE * pytestconfig.pluginmanager.get_plugin("tiers").CORES
    return TMPFS if found.f_bavail * found.f_frsize >= needed and not found.f_flag & os.ST_NOEXEC else None


@pytest.fixture(autouse=True)
def directory(request, monkeypatch, tmpfs_directory):
    """The test's TMPDIR, which is kept if it fails.  Nothing else that the test has started or changed outlives it."""
    # pytest's tmp_path is too long for Unix sockets, and other users cannot enter it.
    path = tempfile.mkdtemp(prefix="rusd-test.", dir=None if request.node.get_closest_marker("disk") else tmpfs_directory)
    os.chmod(path, 0o1777)
    environment, files = dict(os.environ), resource.getrlimit(resource.RLIMIT_NOFILE)
    for name in environment:
        if name.startswith(("RUSDCTL_", "ETCDCTL_")):
            del os.environ[name]
    os.environ.update(TMPDIR=path, RUSDCTL_COMMAND_TIMEOUT="%ds" % PATIENCE, RUSDCTL_DIAL_TIMEOUT="%ds" % PATIENCE)
    if request.node.get_closest_marker("dedicated"):
        os.environ.update(nodes.DEDICATED)
    if request.config.pluginmanager.get_plugin("tiers").tiers_of(request.node) == {"slow"} and not request.node.get_closest_marker("busy"):
        monkeypatch.setattr(Node, "has_small_wal", True)
    monkeypatch.setattr(tempfile, "tempdir", path)
    monkeypatch.chdir(TOP)
    nodes.problems.clear()
    denials.clear()
    yield path

    for each in list(Client.instances):
        each.close()
    left = [pid for pid in descendants(os.getpid()) if alive(pid)]
    nodes.problems.extend("process %d is still running: %s" % (pid, title_of(pid)) for pid in left)
    send(left, signal.SIGKILL)
    with open("/proc/self/mounts") as mounts:
        nodes.problems.extend("still mounted: " + line for line in mounts if line.split()[1].startswith(path + "/"))
    resource.setrlimit(resource.RLIMIT_NOFILE, files)
    os.environ.clear()
    os.environ.update(environment)
    if request.node.get_closest_marker("denials"):
        nodes.problems[:] = [problem for problem in nodes.problems if not nodes.DENIAL.search(problem)]
    elif not nodes.problems:
        nodes.problems.extend(denials + nodes.denials_under(path))
    if not nodes.problems:
        shutil.rmtree(path)
        return
    with contextlib.suppress(OSError):
        os.rmdir(path)
    if os.path.exists(path):
        print("data and logs are kept in " + path)
    if nodes.FAILED not in nodes.problems:
        pytest.fail("\n".join(nodes.problems), pytrace=False)
    sys.stdout.writelines(problem + "\n" for problem in nodes.problems if problem != nodes.FAILED)


@pytest.fixture
def tmp_path(directory):
    """Replaces pytest's fixture.  Without xdist, that one creates the session's base directory in the first test's TMPDIR, which is then removed."""
    return pathlib.Path(tempfile.mkdtemp(dir=directory))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if item.get_closest_marker("alone"):
        if not alone.is_inside():
            item.fixturenames = []      # the process inside sets them up
        reason = alone.enter()
        if reason:
            pytest.skip(reason)


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    """A process with threads cannot enter namespaces, so a new one runs the test."""
    if not pyfuncitem.get_closest_marker("alone") or alone.is_inside():
        return None
    option = pyfuncitem.config.option
    done = subprocess.run([*alone.COMMAND, sys.executable, "-m", "pytest", "-q", "-n0", "-o", "cache_dir=build/pytest/alone",
                           "--build=" + option.build, "--tiers=" + option.tiers, *(["--server=" + option.server] if option.server else []), pyfuncitem.nodeid],
                          cwd=TOP, env=dict(os.environ, PYTEST_ADDOPTS=""), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, errors="replace")
    if done.returncode != 0:
        pytest.fail(done.stdout, pytrace=False)
    for line in done.stdout.splitlines():
        if line.startswith("SKIPPED"):
            pytest.skip(line.partition(": ")[2])
    return True


# ---- reporting ----

@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    report = (yield).get_result()
    if report.skipped and os.environ.get("REQUIRE_TOOLS") and "is not installed" in str(report.longrepr):
        report.outcome, report.longrepr = "failed", report.longrepr[2].removeprefix("Skipped: ") + ", and REQUIRE_TOOLS is set"
    if report.failed:
        nodes.problems.append(nodes.FAILED)
    elif report.when == "call":         # servers that inherit the test's output
        nodes.problems.extend(filter(nodes.DENIAL.search, (report.capstdout + report.capstderr).splitlines()))


def pytest_runtest_logreport(report):
    if report.failed:
        totals["failed"] += 1
    elif report.passed and report.when == "call":
        totals["passed"] += sum(count for name, count in report.user_properties if name == "cases") or 1


def pytest_sessionfinish(exitstatus):
    """Collection errors and interrupts fail no test, but must show in the last line."""
    totals["failed"] = max(totals["failed"], int(exitstatus != 0))


def pytest_unconfigure(config):
    if "failed" in totals and not hasattr(config, "workerinput") and not config.option.collectonly:
        print("%d passed, %d failed" % (totals["passed"], totals["failed"]))
