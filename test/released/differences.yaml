# Permitted differences from each release (make check-compat).  An entry that is not needed fails.
#
# Each entry has one reason:
#   corrected:  the release gave a wrong result
#   lifted:     the release refused something that now works
#   reworded:   a test quotes one of rusd's own messages; the behaviour is the same
#
# An entry for a test replaces its expectation, so that the rest of the test still runs:
#   suite:      the release's test file
#   test:       the test that fails without this entry (optional, saves time)
#   file:       the file to edit, if it is not the suite
#   old, new:   the text and its replacement
#
# An entry for a default or limit names it.  With "lifted", it may only increase:
#   value:      a glob pattern, such as server/256MiB/*/max-connections

f6b53d1: []
