"""The mutations still fit the source.  Running them takes long, so this is what notices an edit of their text.

test/lint/mutations.py
"""
import re

import pytest

from mutants import MUTATIONS, TOP, Mutation, MutationError, Substitution, caught_by

pytestmark = [pytest.mark.quick, pytest.mark.plain]


def test_mutations_apply():
    problems = []
    for name, mutation in MUTATIONS.items():
        if not mutation.checks:
            problems.append("%s: nothing must catch it" % name)
        if not mutation.substitutions or any(each.original == each.replacement for each in mutation.substitutions):
            problems.append("%s: a substitution is missing or changes nothing" % name)
        try:
            mutation.sources()
        except MutationError as error:
            problems.append(str(error))
    if problems or not MUTATIONS:
        pytest.fail("\n".join(["update test/mutations:", *problems]), pytrace=False)


def test_unit_tests_exist():
    assert not [(program, test) for _, program, test in caught_by("unit")
                if not any(re.search(r"\b%s\b" % test, path.read_text()) for path in TOP.glob("test/unit/*/%s.c" % program))]


@pytest.mark.parametrize("originals, message", [(["no such text"], "occurs 0 times"), (["#define"], r"occurs \d\d+ times"),
                                                (["#define  RUSD_VERSION_STRING", "define RUSD_VERSION_STRING"], "overlap")])
def test_misfit_is_refused(originals, message):
    with pytest.raises(MutationError, match=message):
        Mutation("misfit", substitutions=[Substitution("src/include/c.h", original) for original in originals]).sources()


def test_product_has_no_hooks():
    assert not [path for path in TOP.glob("src/**/*.[ch]") if b"FAULT(" in path.read_bytes().replace(b"DEFAULT(", b"")]
