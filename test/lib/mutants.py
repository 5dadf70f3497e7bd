#!/usr/bin/env python3
"""Builds a program with one of the deliberate bugs in test/mutations, and prints its path.

test/lib/mutants.py
"""
from __future__ import annotations

import argparse
import contextlib
import dataclasses
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
# Outside every variant's directory, where make would read the mutants' dependency files.
WORKSPACES = TOP / "build/mutations"
# The kinds of checks, with their arguments.
CHECKS = {"simulator": r"\w+ \d+", "seed": r"\w+ \d+ \d+", "core": r"(ordinary|lost-logs) \d+", "archive": r'"[a-z ]+"', "unit": r"test_\w+ \w+",
          "withdrawal": r"\w+", "cluster": r"\w+ test_\S+"}


class MutationError(Exception):
    pass


@dataclasses.dataclass
class Substitution:
    path: str
    original: str = ""
    replacement: str = ""

    def find(self, text: str) -> list[tuple[int, int]]:
        """Any white space matches any other, so that reformatting breaks no mutation."""
        return [found.span(1) for found in re.finditer("(?=(%s))" % r"\s+".join(map(re.escape, self.original.split())), text)]


@dataclasses.dataclass
class Mutation:
    name: str
    checks: list[list[str]] = dataclasses.field(default_factory=list)
    substitutions: list[Substitution] = dataclasses.field(default_factory=list)

    def sources(self) -> dict[str, str]:
        """Returns the changed files by their paths."""
        return {path: self.mutate(path) for path in sorted({each.path for each in self.substitutions})}

    def mutate(self, path: str) -> str:
        if not (TOP / path).is_file():
            raise MutationError("%s: there is no file %s" % (self.name, path))
        text, edits = (TOP / path).read_text(), []
        for each in self.substitutions:
            if each.path == path:
                spans = each.find(text)
                if len(spans) != 1:
                    raise MutationError("%s: this text occurs %d times in %s:\n%s" % (self.name, len(spans), path, each.original))
                edits.append((*spans[0], each.replacement.strip()))
        limit = len(text)
        for start, end, replacement in sorted(edits, reverse=True):
            if end > limit:
                raise MutationError("%s: substitutions overlap in %s" % (self.name, path))
            text, limit = text[:start] + replacement + text[end:], start
        return text


def read() -> dict[str, Mutation]:
    found: dict[str, Mutation] = {}
    for path in sorted(TOP.glob("test/mutations/*.txt")):
        mutation = None
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if not line or line.startswith("#"):
                continue
            if (head := re.match(r"(\w+): \S", line)) and head[1] not in found:
                mutation = found[head[1]] = Mutation(head[1])
            elif mutation and any(re.fullmatch("caught by %s %s" % check, line) for check in CHECKS.items()):
                mutation.checks.append(shlex.split(line)[2:])
            elif mutation and line.startswith("in "):
                mutation.substitutions.append(Substitution(line.removeprefix("in ")))
            elif mutation and mutation.substitutions and line[0] in " -+":
                if line[0] != "+":
                    mutation.substitutions[-1].original += line[1:] + "\n"
                if line[0] != "-":
                    mutation.substitutions[-1].replacement += line[1:] + "\n"
            else:
                raise MutationError("%s:%d: invalid line or repeated name" % (path, number))
    return found


MUTATIONS = read()


def caught_by(kind: str) -> list[tuple[str, ...]]:
    """Returns the mutation's name and the arguments for each check of this kind."""
    return [(mutation.name, *check[1:]) for mutation in MUTATIONS.values() for check in mutation.checks if check[0] == kind]


def commands(build: Path, target: Path, changed: set[str]) -> list[str]:
    """Asks make what it would run for the target if these files had changed."""
    if any(path.endswith(".h") for path in changed):       # a header also has names such as system/../store_int.h
        names = {name for path in (TOP / build).rglob("*.d") for name in path.read_text().split()}
        changed = changed | {name for name in names if os.path.normpath(name) in changed}
    compiler, *switches = re.split(r"-(?=[a-z])", build.name)
    variant = [switch.upper() + "=1" for switch in switches] + ["CC=" + compiler] * (compiler != "gcc")
    # make rewrites these only if they differ, but a dry run would count them as new.
    unchanged = ["--old-file=%s" % (build / name) for name in (".flags", ".linking", Path("gen", "gitsha.h"))]
    # A bug may leave variables unused.
    return subprocess.check_output(["make", "--dry-run", "--silent", *variant, "WERROR=", "AR=ar --thin", *unchanged, *("--what-if=" + path for path in changed), target],
                                   cwd=TOP, env=dict(os.environ, MAKEFLAGS=""), text=True).splitlines()


def build_in(workspace: Path, build: str, name: str, program: str) -> Path:
    """The workspace mirrors the tree with symbolic links, so make's commands run there unchanged."""
    variant = Path(os.path.relpath(TOP / build, TOP))
    sources = MUTATIONS[name].sources()
    for top in "src", "test", variant:
        for directory, _, files in os.walk(TOP / top):
            mirror = workspace / os.path.relpath(directory, TOP)
            mirror.mkdir(parents=True)
            for file in files:
                if file.endswith((".c", ".h", ".o", ".a", ".linking")):
                    os.symlink(os.path.join(directory, file), mirror / file)
    for path, text in sources.items():
        (workspace / path).unlink()
        (workspace / path).write_text(text)
    for command in commands(variant, variant / program, set(sources)):
        for output in re.findall(r" -o (\S+)", command):        # never write through a link
            (workspace / output).unlink(missing_ok=True)
        done = subprocess.run(command, shell=True, cwd=workspace, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if done.returncode != 0:
            raise MutationError("%s: could not build %s:\n%s" % (name, program, done.stdout))
    if not (workspace / variant / program).exists():
        raise MutationError("%s changes no file of %s" % (name, program))
    return workspace / variant / program


@contextlib.contextmanager
def mutant(build: str, name: str, program: str) -> Iterator[str]:
    """Yields the path of a temporary copy of a program of this build, with the mutation."""
    WORKSPACES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=name + ".", dir=WORKSPACES) as workspace:
        yield str(build_in(Path(workspace), build, name, program))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("build", help="such as build/gcc")
    parser.add_argument("program", help="its path in the build, such as test/sim/simulator")
    parser.add_argument("mutation")
    options = parser.parse_args()
    if options.mutation not in MUTATIONS:
        sys.exit("test/mutations has no mutation %r" % options.mutation)
    workspace = WORKSPACES / options.mutation
    shutil.rmtree(workspace, ignore_errors=True)
    try:
        print(build_in(workspace, options.build, options.mutation, options.program).relative_to(TOP))
    except MutationError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
