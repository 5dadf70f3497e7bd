"""Runs test programs that print TAP: cmocka programs, simulators, fuzz targets and lint scripts.

test/lib/tap.py
"""
from __future__ import annotations

import os
import re
import shlex
import subprocess

import pytest

RESULT = re.compile(r"^\s*(ok|not ok)\b(.*)$", re.M)
SKIP = re.compile(r"#\s*skip\b\s*(.*)", re.I)
OWN_SUM = re.compile(r"^(\d+) passed, (\d+) failed\n\Z", re.M)
CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f]")


def run(argv, **environment):
    """Returns the number of cases that passed.  Fails unless the program exits with 0 after at least one case and no failure."""
    argv = [str(word) for word in argv]
    print("$ " + shlex.join(argv), flush=True)
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          env=dict(os.environ, CMOCKA_MESSAGE_OUTPUT="TAP", **environment))
    output = CONTROL.sub(lambda found: "\\x%02x" % ord(found.group()), done.stdout.decode(errors="replace"))
    print(output)
    results = RESULT.findall(output)
    # Debian 12's cmocka reports a skipped test as "not ok".
    skipped = [text for _, text in results if SKIP.search(text)]
    failed = [text for verdict, text in results if verdict == "not ok" and text not in skipped]
    passed = len(results) - len(skipped) - len(failed)
    own_sum = OWN_SUM.search(output)
    if own_sum and not results:
        passed, failed = int(own_sum.group(1)), [own_sum.group()] * (own_sum.group(2) != "0")
    if failed or done.returncode != 0 or not (passed or skipped):
        pytest.fail("%s exited with status %d after %d passed cases%s" %
                    (argv[0], done.returncode, passed, "".join("\nnot ok" + text for text in failed[:20])), pytrace=False)
    for text in skipped:
        if "is not installed" in text or not passed:
            pytest.skip(SKIP.search(text).group(1))
    return passed
