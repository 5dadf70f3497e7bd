"""Replays the corpus of each fuzz target, and runs libFuzzer on it (module.mk here).

test/fuzz/corpora.py
"""
import os
import pathlib
import re
import subprocess

import pytest

from node import PATIENCE

HERE = pathlib.Path(__file__).parent
RUNS = 50000

pytestmark = [pytest.mark.busy, pytest.mark.parametrize("target", sorted(path.stem for path in HERE.glob("fuzz_*.mk")))]


def setting(target, name):
    found = re.search(r"^%s_%s := (.*)$" % (target, name), (HERE / (target + ".mk")).read_text(), re.M)
    return found.group(1) if found else ""


@pytest.mark.smoke
@pytest.mark.corpus
def test_corpus(target, build, run_tap):
    run_tap("%s/test/fuzz/%s" % (build, target), "test/fuzz/corpus/" + target)


@pytest.mark.manual
@pytest.mark.timeout(10 * PATIENCE + int(os.environ.get("FUZZ_SECONDS") or 0))
def test_libfuzzer(target, build, seed, directory):
    """A run with FUZZ_SECONDS continues from the inputs of earlier ones.  Any other depends only on the tree and the seed."""
    seconds = int(os.environ.get("FUZZ_SECONDS") or 0)
    inputs = os.path.join("build/fuzz-corpus", target) if seconds else os.path.join(directory, "inputs")
    amount = "-max_total_time=%d" % seconds if seconds else "-runs=%s" % (setting(target, "RUNS") or RUNS)
    os.makedirs(inputs, exist_ok=True)
    # libFuzzer takes the seed 0 for "random".
    argv = ["%s/test/fuzz/%s-libfuzzer" % (build, target), "-seed=%d" % (seed % 0x7fffffff + 1), amount, "-reload=0", "-timeout=%d" % PATIENCE,
            "-artifact_prefix=%s/" % directory, *setting(target, "OPTIONS").split(), inputs, "test/fuzz/corpus/" + target]
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    print("$", *argv)
    print(*[line for line in done.stdout.splitlines() if not re.match(r"#\d+\t(NEW|REDUCE|pulse)|\tNEW_FUNC", line)], sep="\n")
    assert done.returncode == 0 and "\tDONE " in done.stdout
