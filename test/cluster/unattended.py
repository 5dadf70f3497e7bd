"""The flags that the chart sets, all at once: members file, shutdown wait, peer secret, authentication, takeover and restore.

test/cluster/unattended.py
"""
import contextlib
import signal

import pytest

from autocluster import WAIT, FilePods, lose_volume, waits
from buckets import RESTORE, Site, site, top  # noqa: F401
from node import Client, error_of
from skips import last_skip
from takeovers import mount, programs, stopped_cluster  # noqa: F401

pytestmark = pytest.mark.slow


class Chart(Site, FilePods):
    def __init__(self, options, directory, count):
        (directory / "secret").write_text("s" * 32)
        (directory / "password").write_text("secret")
        super().__init__(options, directory, count, [
            WAIT, RESTORE, "--backup-interval=6h", "--backup-keep=8", "--take-over-etcd", "--allow-bootstrap=true", "--initial-cluster-token=chart",
            "--peer-secret-file=%s" % (directory / "secret"), "--root-password-file=%s" % (directory / "password"), "--auto-enable-auth"])
        self.login = ["--user=root:secret"]
        for m in self.all:
            m.scheme = "https"

    def url(self, member):
        return "https://127.0.0.1:%d" % member.peer

    def check_closed(self):
        for m in self.all[:self.size]:
            with contextlib.closing(Client(m.endpoint)) as client:
                assert "user name is empty" in error_of(client.range, b"key", serializable=True)[1]


@pytest.fixture
def chart(options, top, site):  # noqa: F811
    with contextlib.ExitStack() as stack:
        yield lambda count: stack.enter_context(Chart(options, top, count))


def test_from_takeover_to_total_loss(chart):
    pods = chart(3)
    seed, second, third = pods.all
    with stopped_cluster() as (_, *volumes):
        for volume, m in zip(volumes, pods.all):
            mount(volume, m)
    # The first list is too short, and is corrected without a restart.
    pods.size = 2
    pods.launch(seed, second)
    waits(seed, "no member in --initial-cluster has its data")
    pods.grow(3)
    pods.check_closed()
    pods.backed_up(1)
    revision = pods.save(b"key-1")
    expected = pods.state()[0]
    assert b"acknowledged" in expected

    # The seed is lost first, and sees a survivor.  It is restarted after that one is lost too.
    lose_volume(seed)
    lose_volume(third)
    pods.launch(seed)
    waits(seed, "m1 has data but no leader")
    lose_volume(second)
    seed.stop(signal.SIGKILL)
    pods.drop_incomplete()
    pods.begin(3)
    keys, header = pods.state()
    assert keys == expected and last_skip(seed) == (revision, header.revision)
    pods.check_closed()

    # The second loss follows a resize at once.
    pods.backed_up(2)
    pods.save(b"key-2")
    pods.size = 1
    pods.deliver(*pods.all)
    pods.settle()
    assert pods.come_back()[0] == sorted([*expected, b"key-2"])
    pods.check_closed()


def test_survivor_outside_the_list(chart):
    """A survivor may have later writes than the archive.  The advice leads to a restore once it is lost too."""
    pods = chart(2)
    seed, second = pods.all
    pods.begin(2)
    pods.backed_up(1)
    pods.save(b"key-1")
    lose_volume(seed)
    pods.size = 1
    pods.launch(seed)
    waits(seed, "has connected to it")
    lose_volume(second)
    seed.stop()
    pods.drop_incomplete()
    pods.launch(seed)
    waits(seed, "remove its file earlier-cluster")
    seed.stop()
    (pods.top / seed.stored / "earlier-cluster").unlink()
    pods.begin(1)
    assert pods.state()[0] == [b"key-1"]


def test_plain_url_in_members_file(chart):
    pods = chart(2)
    seed, second = pods.all
    pods.deliver(seed, text="m0=%s,m1=%s" % (pods.url(seed), pods.url(second).replace("https:", "http:")))
    seed.launch()
    assert seed.wait() == 1 and seed.logged("--peer-secret-file needs https")
