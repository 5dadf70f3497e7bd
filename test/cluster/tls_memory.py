"""Large CA bundles and revocation lists are shared by all backends, also after reloads [tls-8].

test/cluster/tls_memory.py
"""
import contextlib
import http.client
import os
import re
import ssl

import pytest

from certs import Authority, openssl
from node import PATIENCE, Node, Tls, check, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.plain, pytest.mark.busy]

SERIALS = 100000
CAS = 300
DEDICATED = POOLED = 3
# A backend's own pages take 0.7 MB.  The serial numbers take 2.2 MB, and the newest backend shares them with the postmaster.
BACKEND_KB = 2600


def write_bundle(authority, filler):
    """The signature of a trusted certificate is not checked, so copies with other names will do."""
    with open(filler.cert) as f:
        der = ssl.PEM_cert_to_DER_cert(f.read())
    path = authority.path("bundle.crt")
    with open(path, "w") as out, open(authority.cert) as own:
        out.writelines(ssl.DER_cert_to_PEM_cert(der.replace(filler.name.encode(), b"%06d" % i)) for i in range(CAS))
        out.write(own.read())
    return path


def write_crl(authority, revoked):
    config, path = authority.configure(), authority.path("large.crl")
    with open(authority.path("crlnumber"), "w") as f:
        f.write("01\n")
    with open(authority.path("index.txt"), "w") as f:
        f.writelines("R\t490101000000Z\t200101000000Z\t7%031X\tunknown\t/CN=%d\n" % (i * 7919, i) for i in range(SERIALS))
    openssl("ca", "-config", config, "-cert", authority.cert, "-keyfile", authority.key, "-revoke", revoked)
    openssl("ca", "-config", config, "-cert", authority.cert, "-keyfile", authority.key, "-gencrl", "-out", path)
    return path


def connect(node, tls):
    connection = http.client.HTTPSConnection("127.0.0.1", node.client, timeout=PATIENCE, context=tls.context())
    try:
        connection.request("GET", "/version")
        connection.getresponse().read()
    except BaseException:
        connection.close()
        raise
    return connection


def proc_text(pid, name):
    """A backend of an earlier connection may just have exited."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError), open("/proc/%d/%s" % (pid, name)) as f:
        return f.read()
    return ""


def test_reloads_are_shared(server, directory):
    authority, filler = Authority(directory, "authority"), Authority(directory, "filler")
    own, good, revoked = [authority.issue(name, ip="127.0.0.1") for name in ("server", "good", "revoked")]
    crl, tls = write_crl(authority, revoked[0]), Tls(authority.cert, *good)
    flags = ["--cert-file", own[0], "--key-file", own[1], "--trusted-ca-file", write_bundle(authority, filler),
             "--client-crl-file", crl, "--max-dedicated-backends=%d" % DEDICATED]
    with Node(server, flags, tls=tls) as node, contextlib.ExitStack() as connections:
        for _ in range(DEDICATED + POOLED + 1):
            os.utime(crl)
            connections.callback(connect(node, tls).close)

        def backends():
            return node.of_kind("backend") + node.of_kind("pooled")

        def kilobytes():
            return [int(kb) for pid in backends() for kb in re.findall(r"Pss_Anon: +(\d+)", proc_text(pid, "smaps_rollup"))]

        def versions():
            return {inode for pid in backends() for inode in re.findall(r"(\d+) +/memfd:rusd-tls", proc_text(pid, "maps"))}

        check(len(backends()) >= DEDICATED + POOLED, "too few backends: %s" % node.processes())
        wait_until(lambda: max(kilobytes()) < BACKEND_KB, "no backend has a copy of its own, as in %s kB" % kilobytes())
        wait_until(lambda: len(versions()) == 1, "all pooled backends map the same version")
        for pair in (revoked, filler.issue("stranger")):
            with pytest.raises((ssl.SSLError, ConnectionError)):
                connect(node, Tls(authority.cert, *pair))
        node.tells("CN=revoked: certificate revoked", "the revoked certificate is rejected for another reason")
