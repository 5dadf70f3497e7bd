"""The commands that a message prints, as an operator would copy them.

test/operator/printed.py
"""
from __future__ import annotations

import dataclasses
import json
import re
import shlex
from collections.abc import Iterator

QUOTED = re.compile(r"`((?:\w+= )*rusdctl (?:\\.|'[^']*'|[^`'\\])*)`")
PLACEHOLDER = re.compile(r"(?<=[ =])[A-Z]{4,}(?:_[A-Z]+)?(?= |$)|NEW_[A-Z]+|REMOTE:PATH")


@dataclasses.dataclass(frozen=True)
class Printed:
    text: str
    field: str = ""             # of the server log line

    def lacks(self, placeholder: str) -> bool:
        return placeholder in PLACEHOLDER.findall(self.text)

    def filled(self, **values: str) -> Printed:
        text = PLACEHOLDER.sub(lambda found: shlex.quote(values[found[0]]) if found[0] in values else found[0], self.text)
        return Printed(text, self.field)

    def adapted(self, options: dict[str, str]) -> Printed:
        """For another member than the one that has printed it.  The last occurrence of an option counts."""
        return Printed(self.text + "".join(" --%s=%s" % (name, shlex.quote(value)) for name, value in options.items()), self.field)


def texts_in(message: str) -> Iterator[tuple[str, str]]:
    """Decodes the fields of JSON and console log lines."""
    for line in message.splitlines():
        before, brace, rest = line.partition('{"')
        try:
            fields = json.loads(brace + rest)
        except ValueError:
            before, fields = line, {}
        yield "", before
        yield from ((name, value) for name, value in fields.items() if isinstance(value, str))


def commands_in(message: str, words: str = "") -> list[Printed]:
    """Those that begin with "rusdctl WORDS"."""
    found = [Printed(command, field) for field, text in texts_in(message)
             for command in ([text] if field.endswith("-command") else QUOTED.findall(text))]
    return [command for command in found if re.match(r"(\w+= )*rusdctl " + re.escape(words), command.text)]


def prose_of(message: str) -> str:
    """Without the commands, whose paths and lists name machines too."""
    return " ".join(QUOTED.sub("", text) for field, text in texts_in(message) if not field.endswith("-command"))
