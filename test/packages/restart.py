"""An upgrade of the Debian package restarts a member only if the new program accepts the unit's settings.

The maintainer script runs on a made-up root directory, with stand-ins for systemd's programs.

test/packages/restart.py
"""
import os
import subprocess
from pathlib import Path

import pytest

from node import PATIENCE, TOP

pytestmark = pytest.mark.smoke

COPY = "/run/systemd/system/rusd-check.service"[1:]
STAND_INS = {
    "systemctl": r"""case $1 in
show) cat pid ;;
cat) cat unit ;;
start) cp %s copy; set -a; . ./defaults; eval "$(sed -n 's/^Environment=//p; s/^ExecStart=//p' copy)" >/dev/null 2>journal ;;
esac""" % COPY,
    "journalctl": '[ "$1" = --sync ] || cat journal',
    "deb-systemd-invoke": 'echo "$*" >>invoked'}
TAKEOVER = "[Unit]\nOnFailure=page.service\n[Service]\nUser=etcd\nExecStartPre=/bin/touch ran\nExecStart=\nExecStart=-{rusd} \\\n# comment\n  $DAEMON_ARGS\n"


def upgrade(root, program, defaults="", drop_in="", pid=1234):
    """Returns whether the member is restarted, and the messages."""
    (root / COPY).parent.mkdir(parents=True)
    for name, script in STAND_INS.items():
        (root / name).write_text("#!/bin/sh\n%s\n" % script)
        (root / name).chmod(0o755)
    unit = Path(TOP, "contrib/systemd/rusd.service").read_text().replace("/usr/local/bin/rusd", "{rusd}").replace("/var/lib/rusd", str(root / "data"))
    for name, text in (("unit", (unit + "\n# drop-in\n" + drop_in).format(rusd=os.path.abspath(program))), ("defaults", defaults), ("pid", str(pid))):
        (root / name).write_text(text + "\n")
    script = Path(TOP, "debian/rusd.postinst").read_text().replace("/usr/libexec/rusd/check-unit", TOP + "/contrib/systemd/check-unit")
    done = subprocess.run(["sh", "-c", script.replace(" /run/", " run/").replace(" /etc/", " etc/"), "postinst", "configure", "0.20.0"], cwd=root, text=True,
                          env=dict(os.environ, DPKG_ROOT=str(root), PATH="%s:%s" % (root, os.environ["PATH"])), capture_output=True, timeout=PATIENCE)
    assert done.returncode == 0 and not (root / COPY).exists() and not (root / "data").exists(), done
    return (root / "invoked").exists() and (root / "invoked").read_text() == "restart rusd.service\n", done.stderr


@pytest.mark.parametrize("settings, restarts, message", [
    pytest.param({}, True, "", id="valid"),
    pytest.param({"defaults": "RUSD_ELECTION_TIMEOUT=100"}, False, "5 times", id="variable"),
    pytest.param({"defaults": "DAEMON_ARGS=--election-timeout=100", "drop_in": TAKEOVER}, False, "5 times", id="flag"),
    pytest.param({"defaults": "DAEMON_ARGS=--name=etcd", "drop_in": TAKEOVER}, True, "", id="valid-flag"),
    pytest.param({"defaults": "ETCD_ROOT_PASSWORD=secret RUSD_INITIAL_CLUSTER_STATE=existing"}, True, "lock out anonymous clients", id="warning"),
    pytest.param({"drop_in": "[Service]\nExecStart=\nExecStart=/bin/sh -c {rusd}"}, False, "ExecStart is not rusd", id="wrapper"),
    pytest.param({"defaults": "RUSD_ELECTION_TIMEOUT=100", "pid": 0}, True, "", id="not-running")])
def test_upgrade(program, tmp_path, settings, restarts, message):
    has_restarted, said = upgrade(tmp_path, program, **settings)
    assert has_restarted == restarts and message in said and ("not restarting rusd.service" in said) != restarts, said


def test_copy_of_the_unit(program, tmp_path):
    """It has the member's user and files, but none of its side effects."""
    upgrade(tmp_path, program, drop_in=TAKEOVER + "EnvironmentFile = /etc/default/%p.100%%p\nExecStopPost=/bin/touch ran\nPIDFile=/run/rusd.pid")
    copy = dict(line.split("=", 1) for line in (tmp_path / "copy").read_text().splitlines() if "=" in line)
    assert [copy[name] for name in ("User", "EnvironmentFile", "Type", "RuntimeDirectoryPreserve")] == ["etcd", "/etc/default/rusd.100%%p", "oneshot", "yes"]
    assert copy["ExecStart"].split() == [os.path.abspath(program), "--check-config", "$DAEMON_ARGS"]
    assert not copy.keys() & {"OnFailure", "WantedBy", "Restart", "ExecStartPre", "ExecStopPost", "PIDFile"}
