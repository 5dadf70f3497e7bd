"""What the checks share: the files, C without comments, TAP."""
from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Iterable, Iterator

TOKEN = re.compile(r'//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\'', re.S)


def files(*patterns: str, new: bool = True) -> list[str]:
    """Files of the tree (tracked, or new and not ignored) whose path matches one of the patterns."""
    try:
        listed = subprocess.run(["git", "ls-files", "-co" if new else "-c", "--exclude-standard"], stdout=subprocess.PIPE,
                                stderr=subprocess.DEVNULL, check=True).stdout.decode().split("\n")
    except (OSError, subprocess.CalledProcessError):
        listed = [os.path.relpath(os.path.join(folder, name))
                  for top in ("src", "test", "doc", "contrib") for folder, _, names in os.walk(top) for name in names] + ["GNUmakefile", "README"]
    return sorted(p for p in listed if p and os.path.isfile(p) and any(re.search(x, p) for x in patterns))


def code(path: str, strings: bool = False) -> str:
    """The text of a C file with comments (and the insides of strings) blanked; lines stay where they are."""
    def blank(match: re.Match[str]) -> str:
        token = match.group(0)
        if token[0] == "/":
            return re.sub(r"[^\n]", " ", token)
        return token if strings else token[0] + " " * (len(token) - 2) + token[-1]
    return TOKEN.sub(blank, open(path, errors="replace").read())


def comments(path: str) -> str:
    """The comments of a C file, all else blanked; lines stay where they are."""
    text = open(path, errors="replace").read()
    kept = [(match.start(), match.end()) for match in TOKEN.finditer(text) if match.group(0)[0] == "/"]
    parts, end = [], 0
    for first, last in kept:
        parts += [re.sub(r"[^\n]", " ", text[end:first]), text[first:last]]
        end = last
    return "".join(parts)


def functions(path: str) -> Iterator[tuple[str, int]]:
    """(name, lines) of each function of a C file with braces in the first column."""
    lines = code(path).split("\n")
    begin, name = None, None
    for number, line in enumerate(lines):
        if line.startswith("{"):
            before, back = "", number - 1
            while back >= 0 and lines[back].strip() and not lines[back].startswith(("}", "#")):
                before = lines[back] + " " + before
                back -= 1
            match = re.search(r"(\w+)\s*\([^{}]*\)\s*$", before)
            begin, name = (number, match.group(1)) if match else (None, None)
        elif line.startswith("}") and begin is not None:
            yield name, number - begin + 1
            begin = None


def table(name: str) -> list[tuple[list[str], str]]:
    """Lines of a data file beside the checks, without comments: words up to '#', and what follows it."""
    rows = []
    for line in open(os.path.join(os.path.dirname(os.path.abspath(__file__)), name)):
        words, _, reason = line.partition("#")
        if words.strip():
            rows.append((words.split(), reason.strip()))
    return rows


class Report:
    """One test per call; problems are listed below it."""

    def __init__(self) -> None:
        self.count = 0
        self.failed = False

    def test(self, name: str, problems: Iterable[str]) -> None:
        self.count += 1
        problems = list(problems)
        print("%s %d - %s" % ("not ok" if problems else "ok", self.count, name))
        for problem in problems[:200]:
            print("#   %s" % problem)
        self.failed |= bool(problems)

    def skip(self, name: str, reason: str) -> None:
        self.count += 1
        print("ok %d - %s # SKIP %s" % (self.count, name, reason))

    def end(self) -> int:
        print("1..%d" % self.count)
        return 1 if self.failed else 0
