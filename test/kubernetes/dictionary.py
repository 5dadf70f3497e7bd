"""The compression dictionary is in every binary, so it must hold nothing of the cluster that it was trained on.

test/kubernetes/dictionary.py
"""
import re
from pathlib import Path

import pytest

import kubeobjects

pytestmark = [pytest.mark.smoke, pytest.mark.plain]

CREDENTIAL = rb"PRIVATE KEY|eyJ[\w-]{16}"           # the second is the beginning of a JWT
FORBIDDEN = {"credential": CREDENTIAL + rb"|-----BEGIN|(?i:password|bearer)",
             "encoded data": rb"[A-Za-z0-9+]{50}|[0-9a-f]{16}",
             "UID": rb"[0-9a-f]{8}-[0-9a-f]{4}-",
             "address": rb"\d+(\.\d+){3}|localhost|://[\w-]+\.|\w@\w",
             "path of a machine": rb"/(home|root|work|build|src|mnt|opt|usr)\b",
             "object name": rb"zq[a-z]{3}"}
# These prefix well-known labels and API groups.
DOMAINS = {b"kubernetes.io", b"k8s.io", b"helm.sh", b"prometheus.io"}


def test_dictionary():
    content = Path(kubeobjects.DICTIONARY).read_bytes()
    assert 0 < len(content) <= 32768
    assert not content.startswith(b"\x37\xa4\x30\xec"), "zstd would not treat it as raw content"
    assert {kind: found.group() for kind, pattern in FORBIDDEN.items() if (found := re.search(pattern, content))} == {}
    # The trainer cuts text at any byte, and a protobuf length may look like a letter.
    domains = re.findall(rb"[a-z0-9-]+\.(?:com|org|net|io|sh|dev|local|internal)(?![a-z])", content)
    assert domains and [one for one in domains if not any(one.endswith(known) or known.endswith(one) for known in DOMAINS)] == []


@pytest.mark.parametrize("name", ["training", "held-out"])
def test_corpus(name):
    objects = kubeobjects.read(name)
    assert {"pods", "events"} <= {one.resource for one in objects}
    assert [one.key for one in objects if re.search(CREDENTIAL, one.value)] == []
