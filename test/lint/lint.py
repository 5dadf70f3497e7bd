"""Runs the project's own checks and the standard linters (README here).

test/lint/lint.py
"""
import os
import pathlib
import re
import shutil
import subprocess

import pytest

import source
from node import missing

CLANG = "clang-22"
TIDY_PARTS = 8                  # so that all cores share the work
# Those that the gate does not build whole.  clang-tidy reports clang's warnings for all files of the plain build.
VARIANTS = ["ASAN=1 INJECT=1", "TSAN=1", "DEBUG=1", "CC=%s ASAN=1 FUZZ=1" % CLANG, "LIBRARIES=1"]

pytestmark = [pytest.mark.smoke, pytest.mark.busy, pytest.mark.plain]


@pytest.fixture
def flags(build):
    return pathlib.Path(build, "lint-flags").read_text().strip()


def scripts(interpreter):
    """Returns the programs whose first line names it."""
    return [path for path in source.files(r"^[^.]*$", r"^\.ci/run$")
            if re.match(rb"#!.*\b%s" % interpreter.encode(), pathlib.Path(path).read_bytes())]


def python_files():
    return source.files(r"\.py$") + scripts("python3")


def run(tool, *arguments):
    path = shutil.which(tool) or missing(os.path.basename(tool))
    done = subprocess.run([path, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    if done.returncode != 0 or re.search(r": (warning|error): ", done.stdout):
        pytest.fail(done.stdout, pytrace=False)


def test_headers(run_tap, flags):
    run_tap("test/lint/headers", flags, "gcc", CLANG)


def test_circles(run_tap, flags):
    run_tap("test/lint/circles", flags, "gcc")


@pytest.mark.parametrize("part", range(TIDY_PARTS))
def test_clang_tidy(flags, part):
    for define, pattern in (([], r"^(src/backend|test)/.*\.c$"), (["-DFRONTEND"], r"^src/bin/.*\.c$")):
        run("clang-tidy-22", "--quiet", *source.files(pattern)[part::TIDY_PARTS], "--", *flags.split(), *define)


@pytest.mark.parametrize("variant", VARIANTS)
def test_variant(run_tap, pytestconfig, variant):
    if CLANG in variant and not shutil.which(CLANG):
        missing(CLANG)
    if variant == "LIBRARIES=1" and subprocess.run(["make", "-q", "current-libraries"]).returncode != 0:
        missing("a current OpenSSL (make current-libraries)")
    run_tap("test/lint/variants", pytestconfig.option.build, *variant.split())


@pytest.mark.parametrize("path", ["test/kubernetes/corpus/stand_in.c", "test/operator/wrongclock.c"])
def test_program_that_make_does_not_build(path):
    run("gcc", "-Wall", "-Wextra", "-c", "-o", os.devnull, path)


def test_javascript():
    for path in source.files(r"^test/.*\.js$"):
        run("node", "--check", path)


@pytest.mark.parametrize("name", ["layers", "calls", "libraries", "length", "style", "references", "prose", "starts"])
def test_convention(run_tap, name):
    run_tap("test/lint/" + name)


def test_generated_pages(run_tap, build):
    run_tap("test/lint/make-docs", "--check", build + "/test/lint/docs")


def test_shellcheck():
    run("shellcheck", "-x", "-f", "gcc", *scripts("(ba)?sh\\b"))


def test_gofmt():
    gofmt = shutil.which("gofmt") or missing("gofmt")
    assert subprocess.check_output([gofmt, "-l", *source.files(r"\.go$")], text=True) == ""


def test_rustfmt():
    run("rustfmt", "--check", "--edition=2024", *source.files(r"\.rs$"))


def test_java_format():
    run("clang-format", "--dry-run", *source.files(r"\.java$"))


def test_ruff():
    run("ruff", "check", "--no-cache", "--output-format", "concise", *python_files())


def test_mypy():
    run("mypy", "--strict", "--scripts-are-modules", "--cache-dir=build/mypy", *[path for path in python_files() if not path.startswith("test/")])
