"""Each command that a page of the manual shows is one that rusd and rusdctl take: the command and its options are there.  TAP.

    manual.py --ctl build/gcc/rusdctl

test/cluster/operators.py runs the procedures among them as they are written.

test/regress/manual.py
"""
from __future__ import annotations

import argparse
import glob
import os
import re
import sys
from collections.abc import Iterator

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(os.path.dirname(HERE))
from names import commands, flags
from node import check

# A block, indented or fenced, or something within a line.
CODE = re.compile(r"^```\w*[^\n]*\n(.*?)^```$|((?:^ {4}[^\n]*\n)+)|`(rusd(?:ctl)? [^`\n]*)`", re.M | re.S)
# Where a shell begins another command.
APART = re.compile(r"\|\||&&|[|;&\n()`{}]")
WORD = re.compile(r"""(?:[^\s"']|"(?:\\.|[^"])*"|'[^']*')+""")


def shown(page: str) -> Iterator[list[str]]:
    """The words of each command, the program first."""
    with open(page) as file:
        text = file.read()
    for found in CODE.finditer(text):
        code = "".join(part for part in found.groups() if part).replace("\\\n", " ")
        # What is quoted, or a comment, ends no command.
        code = re.sub(r"(^|\s)#[^\n]*", "", code)
        code = re.sub(r"'[^'\n]*'|\"(?:\\.|[^\"\n])*\"", "QUOTED", code)
        for piece in APART.split(code):
            words = WORD.findall(piece)
            while words and re.match(r"\w+=", words[0]) or words and words[0] in ("until", "while", "if", "do", "then", "!", "sudo", "exec"):
                words = words[1:]
            if words and os.path.basename(words[0]) in ("rusd", "rusdctl"):
                yield [os.path.basename(words[0]), *words[1:]]


class Known:
    """What the programs take, from their own help."""

    def __init__(self, ctl: str) -> None:
        self.flags = {re.match(r"rusd (--[\w.-]+):", line).group(1) for line in flags()} | {"--version", "--help"}
        self.commands = {"rusdctl help"}
        self.takes: dict[tuple[str, str], bool] = {}
        for line in commands(ctl):
            found = re.match(r"(rusdctl[\w -]*?) (--[\w-]+): (takes|also) (\S+)$", line)
            if " --" not in line:
                self.commands.add(line)
            elif found is None:
                continue                        # a default
            elif found.group(3) == "takes":
                self.takes[found.group(1), found.group(2)] = found.group(4) != "nothing"
            else:
                self.takes[found.group(1), found.group(4)] = self.takes.get((found.group(1), found.group(2)), True)

    def wrong(self, words: list[str]) -> str | None:
        """What is not there."""
        if words[0] == "rusd":
            return next((word for word in words[1:] if word.startswith("--") and word.split("=")[0] not in self.flags), None)
        command, is_value = "rusdctl", False
        for word in words[1:]:
            if is_value or word in ("-", "..."):
                is_value = False
            elif word == "--":
                return None
            elif re.match(r"-+[a-z]", word):
                name = word.split("=")[0]
                takes = self.takes.get((command, name), self.takes.get(("rusdctl", name)))
                if takes is None and name not in ("--help", "-h"):
                    return "%s %s" % (command, name)
                is_value = bool(takes) and "=" not in word
            elif command + " " + word in self.commands:
                command += " " + word
            elif any(other.startswith(command + " ") for other in self.commands) and word.islower():
                return "%s %s" % (command, word)
        return None


def page_holds(page: str, known: Known) -> None:
    bad = ["%s: there is no %s" % (" ".join(words), wrong) for words in shown(page) for wrong in [known.wrong(words)] if wrong]
    check(not bad, "\n".join(bad))


def man_page_is_complete(known: Known) -> None:
    with open(os.path.join(TOP, "doc", "rusdctl.1")) as page:
        items = [line.split()[2:] for line in page if line.startswith(".It Cm ")]
    paths = [command.split()[1:] for command in sorted(known.commands - {"rusdctl"})]
    missing = [path for path in paths if not any(item[0] == path[0] and path[-1] in item for item in items)]
    check(not missing, "doc/rusdctl.1 lacks %s" % missing)


def faults_are_found(known: Known) -> None:
    for line, fault in (("rusd --nmae n1", "--nmae"), ("rusdctl gte a", "rusdctl gte"), ("rusdctl get a --perfix", "rusdctl get --perfix"),
                        ("rusdctl --endpoints a:1 snapshot svae f", "rusdctl snapshot svae"), ("rusdctl get --rev --prefix a", None)):
        check(known.wrong(line.split()) == fault, "%s: %s" % (line, known.wrong(line.split())))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--ctl", required=True)
    known, tap = Known(parser.parse_args().ctl), Tap()
    tap.run("a command that is not there is found", faults_are_found, known)
    tap.run("the man page lists every command", man_page_is_complete, known)
    pages = [os.path.join(TOP, "README"), *sorted(glob.glob(os.path.join(TOP, "doc", "**", "*.md"), recursive=True)),
             *glob.glob(os.path.join(TOP, "contrib", "**", "README*"), recursive=True)]
    counts = {page: sum(1 for _ in shown(page)) for page in pages}
    for page, count in counts.items():
        if count:
            tap.run("%s: %d commands" % (os.path.relpath(page, TOP), count), page_holds, page, known)
    tap.run("pages are read at all", check, sum(counts.values()) > 100, "%d commands in all of them" % sum(counts.values()))
    tap.end()
