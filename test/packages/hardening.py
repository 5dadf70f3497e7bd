"""The static tarball: hardening of its ELF files, and the notices of its libraries.

ELF_FILES names further programs for the ELF checks, such as those of the Debian packages.

test/packages/hardening.py
"""
from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

import pytest

from node import check

pytestmark = [pytest.mark.smoke, pytest.mark.plain]


def output(*argv: str | Path) -> str:
    return subprocess.check_output(argv, text=True, env=dict(os.environ, LC_ALL="C"))


@pytest.fixture
def top(build, directory):
    output("tar", "-xf", build + "/static.tar", "--strip-components=1", "-C", directory)
    return Path(directory)


def segments(program: Path) -> None:
    text = output("readelf", "--wide", "--segments", "--dynamic", program)
    headers = re.findall(r"^  (\w+) +(?:0x\w+ ){5}([RWE ]{3})", text, re.M)
    sections = re.findall(r"^   \d\d  (.*)", text, re.M)
    check("file type is DYN" in text and "TEXTREL" not in text, "not position-independent")
    check("GNU_RELRO" in text and "BIND_NOW" in text, "no full RELRO")
    check(("GNU_STACK", "RW ") in headers, "executable stack")
    code = [(flags, names) for (_, flags), names in zip(headers, sections, strict=True) if "E" in flags]
    check(len(code) == 1 and "W" not in code[0][0] and ".rodata" not in code[0][1], "executable data: %s" % code)


def test_segments(top):
    """PIE, RELRO and no executable data."""
    for program in [*sorted((top / "bin").iterdir()), *map(Path, os.environ.get("ELF_FILES", "").split())]:
        print(program)
        segments(program)


def test_instrumentation(top: Path) -> None:
    """Looks at our own functions, because the libraries are hardened anyway."""
    program = top / "bin/rusd"
    code = output("objdump", "--disassemble=crash_handler", program)
    check("__stack_chk_fail" in code, "no stack protector")
    check(re.search(r"\b(endbr64|paciasp|bti)\b", code) is not None, "no control-flow protection")
    code = output("objdump", "--disassemble=config_print_version", program)
    check("printf_chk" in code, "no _FORTIFY_SOURCE")
    if "x86-64" in code:
        code = "".join(output("objdump", "--disassemble=" + name, program)
                       for name in re.findall(r" (write_event\S*)", output("nm", program)))
        check(re.search(r"sub +\$0x1000,%rsp", code) is not None, "no stack clash probes")


def test_notices(top: Path) -> None:
    directory = top / "share/doc/rusd/licenses"
    versions = dict(line.split() for line in (directory / "VERSIONS").read_text().splitlines())
    check({"glibc", "openssl", "nghttp2", "libxcrypt", "libseccomp"} <= set(versions), "libraries: %s" % versions)
    for name in versions:
        check("copyright" in (directory / (name + ".copyright")).read_text().lower(), "no notice of " + name)
    check((directory / "common-licenses/LGPL-2.1").is_file(), "no text of the LGPL")
    for name in ("rusd", "rusdctl", "rusd_witness"):
        check("NEEDED" not in output("readelf", "--dynamic", top / "bin" / name), name + " is not static")
        last = output(top / "bin" / name, "--version").splitlines()[-1]
        check(last == "OpenSSL: " + versions["openssl"].split("-")[0], "%s --version ends with %s" % (name, last))


def test_version_names_libraries(top: Path) -> None:
    """libgcc has no version at run time."""
    printed = dict(line.lower().split(": ", 1) for line in output(top / "bin/rusd", "--version").splitlines())
    for name, version in map(str.split, (top / "share/doc/rusd/licenses/VERSIONS").read_text().splitlines()):
        check(name.startswith("gcc-") or printed.get(name, "nothing") in version, "%s %s: --version has %s" % (name, version, printed))
