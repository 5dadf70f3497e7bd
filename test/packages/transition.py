"""contrib/debian/etcd-transition on made-up root directories: when the packages block rusd.service, and when they take over.

test/packages/transition.py
"""
from __future__ import annotations

import os
import re
import subprocess
import tempfile
from pathlib import Path

import pytest

from node import TOP, check

pytestmark = pytest.mark.smoke

HOLD = "etc/systemd/system/rusd.service.d/hold.conf"
SETTINGS = "etc/systemd/system/rusd.service.d/00-etcd.conf"
POSTRM = "var/lib/dpkg/info/etcd-server.postrm"
DEBIAN = {"etc/default/etcd": "# ETCD_DATA_DIR=/nowhere\n", "var/lib/etcd/default/member/snap/db": ""}
REMOVED_PACKAGE = {
    "var/lib/dpkg/status": "Package: etcd-server\nStatus: deinstall ok config-files\nVersion: 3.4.23\nArchitecture: all\nMaintainer: none\nDescription: none\n",
    POSTRM: 'if [ "$1" = "purge" ]; then\n\tdeluser --system etcd || true\n\trm -rf /var/lib/etcd || true\nfi\n'}


def step(root: Path, name: str) -> bool:
    done = subprocess.run([os.path.join(TOP, "contrib/debian/etcd-transition"), name], env=os.environ | {"DPKG_ROOT": str(root)},
                          capture_output=True, text=True, check=False)
    check(done.returncode in (0, 3), "%s exits with %d: %s" % (name, done.returncode, done.stderr))
    return done.returncode == 0


def state(root: Path) -> str:
    if (root / HOLD).exists():
        return "blocked"
    if not (root / SETTINGS).exists():
        return "unchanged"
    settings = (root / SETTINGS).read_text()
    return "takes over" if "RUSD_TAKE_OVER_ETCD=true" in settings else "replaces etcd" if "ETCD_DATA_DIR" in settings else "reads etcd's file"


@pytest.mark.parametrize("files, with_rusd, with_rusd_etcd", [
    pytest.param({}, "unchanged", "reads etcd's file", id="no-etcd"),
    pytest.param(DEBIAN | REMOVED_PACKAGE, "blocked", "takes over", id="debian-etcd"),
    pytest.param({"etc/default/etcd": 'ETCD_DATA_DIR="/var/lib/etcd"\n', "var/lib/etcd/member/snap/db": ""}, "blocked", "takes over", id="other-directory"),
    pytest.param({"etc/default/etcd": "# ETCD_CONFIG_FILE=/etc/etcd.yml\n"}, "blocked", "replaces etcd", id="no-data"),
    pytest.param({"etc/default/etcd": "ETCD_CONFIG_FILE=/etc/etcd.yml\n"}, "blocked", "takes over", id="configuration-file"),
    pytest.param({"etc/default/etcd": "", "etc/systemd/system/etcd.service.d/own.conf": "Environment=ETCD_DATA_DIR=/srv\n"}, "blocked", "takes over", id="drop-in"),
    pytest.param({"var/lib/etcd/member/snap/db": ""}, "blocked", "blocked", id="unconfigured-data"),
    pytest.param(DEBIAN | {"etc/systemd/system/etcd.service": ""}, "blocked", "blocked", id="custom-unit"),
    pytest.param({"etc/systemd/system/etcd.service": ""}, "blocked", "blocked", id="custom-unit-no-data"),
    pytest.param(DEBIAN | {"etc/default/rusd": "RUSD_DATA_DIR=/srv\n"}, "blocked", "blocked", id="rusd-directory"),
    pytest.param(DEBIAN | {"var/lib/rusd/member/control": ""}, "unchanged", "unchanged", id="rusd-has-data")])
def test_installs(files: dict[str, str], with_rusd: str, with_rusd_etcd: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        root = Path(directory)
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        step(root, "hold")
        check(state(root) == with_rusd, "with rusd, the unit is " + state(root))
        if not step(root, "adopt"):
            step(root, "follow")
        check(state(root) == with_rusd_etcd, "with rusd-etcd, the unit is " + state(root))
        if POSTRM in files:
            commands = [line.split()[0] for line in (root / POSTRM).read_text().splitlines()]
            check(commands == ["if", ":", ":", "fi"], "etcd-server's purge runs %s" % commands)
        step(root, "abandon")
        check(state(root) == re.sub("takes over|replaces etcd", "blocked", with_rusd_etcd), "after the removal, the unit is " + state(root))


def test_purge_keeps_data(tmp_path: Path) -> None:
    """The removal scripts run with their paths moved into a temporary directory."""
    kept = [tmp_path / "var/lib/rusd/member/control", tmp_path / "var/lib/rusd-witness/vote"]
    for path in [*kept, tmp_path / HOLD]:
        path.parent.mkdir(parents=True)
        path.touch()
    for script in Path(TOP, "debian").glob("*.postrm"):
        subprocess.run(["sh", "-c", re.sub("/(var|etc)/", r"%s/\1/" % tmp_path, script.read_text()), "postrm", "purge"], check=True)
    check(all(path.exists() for path in kept) and state(tmp_path) == "unchanged", "a purge has deleted data, or has left the unit blocked")
