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

f6b53d1:
  - value: chart/accepts/persistence.size=*
    lifted: a quota that does not fit into the volume causes only a warning
  - suite: test/kubernetes/chart.py
    test: test_mistake
    lifted: values that 0.15.0 accepted render again, and doubtful ones cause a warning
    old: check(done.returncode != 0 and message in done.stderr, done.stderr)
    new: |-
      check(done.returncode == 0 if values == "image.tag=3.7.1-rusd.0.15.0"
            else done.returncode == 0 and message in done.stdout if values in (
                "quotaBytes=8", "quotaBytes=10Gi", "persistence.size=1Gi", "jobResources.requests.memory=64",
                "s3.path=bucket/../other", "s3.path=bucket/$(POD)")
            else done.returncode != 0 and message in done.stderr, done.stderr)

c6ff8e1:
  - suite: test/kubernetes/chart.py
    lifted: >-
      the hook Job refused every upgrade without a quorum. Members now read the list themselves, so
      only this release's image gets the hook
    old: '"tls.peer.existingSecret=peer"'
    new: '"tls.peer.existingSecret=peer,image.tag=3.7.1-rusd.0.15.0"'
