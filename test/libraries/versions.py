"""Proves that make check-libraries tests the libraries that it has installed (module.mk here).

test/libraries/versions.py
"""
import os
import pathlib
import re
import subprocess

import pytest

from node import TOP

OPENSSL, NGHTTP2 = os.environ.get("CURRENT_OPENSSL"), os.environ.get("CURRENT_NGHTTP2")
OPENSSL_DIR, NGHTTP2_DIR = (pathlib.Path(TOP, "build/libraries", name, "lib").resolve() for name in ("openssl-%s" % OPENSSL, "libnghttp2-%s" % NGHTTP2))
DIRECTORIES = {"ssl": OPENSSL_DIR, "crypto": OPENSSL_DIR, "nghttp2": NGHTTP2_DIR}

pytestmark = [pytest.mark.manual, pytest.mark.skipif(not OPENSSL, reason="only for make check-libraries")]


def loaded_from(path, **environment):
    listing = subprocess.check_output(["ldd", path], text=True, env=os.environ | environment)
    return {name: pathlib.Path(file).resolve().parent for name, file in re.findall(r"\blib(ssl|crypto|nghttp2)\.so\S* => (.*) \(", listing)}


def test_reported_versions(program):
    lines = subprocess.check_output([program, "--version"], text=True).splitlines()
    assert "OpenSSL: " + OPENSSL in lines and "nghttp2: " + NGHTTP2 in lines


@pytest.mark.parametrize("name, library", [
    *[(name, library) for name in ("rusd", "rusdctl", "rusd_witness") for library in DIRECTORIES],
    ("test/unit/test_handshake", "ssl"), ("test/unit/test_net", "nghttp2"), ("test/fuzz/fuzz_pem", "crypto"), ("test/fuzz/fuzz_http2", "nghttp2")])
def test_loaded_library(build, name, library):
    assert loaded_from(os.path.join(build, name))[library] == DIRECTORIES[library]


def test_library_updated_after_the_build(build, run_tap):
    """A limiter must be disabled even if the headers did not have its option."""
    path = build + "/resets_with_system_headers"
    assert loaded_from(path)["nghttp2"] != NGHTTP2_DIR
    assert loaded_from(path, LD_LIBRARY_PATH=str(NGHTTP2_DIR))["nghttp2"] == NGHTTP2_DIR
    run_tap(path, LD_LIBRARY_PATH=str(NGHTTP2_DIR))
