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
  - value: server/*/max-connections
    lifted: small containers accept as many connections as with 0.15.0
  - value: server/*/small-quota/leased-puts
    lifted: the puts of a transaction share the pages of the lease index
  - suite: test/regress/witness_server.py
    test: test_mistakes_are_told
    old: '"--client-cert-auth"), 2'
    new: '"--client-cert-auth", "--strict-security"), 2'
    lifted: a TLS option without effect is refused only with --strict-security
  - suite: test/cluster/membersfile.py
    test: test_bad_flags
    old: '([WAIT], "--shutdown-quorum-wait needs --initial-cluster-state=auto"),'
    new: ''
    lifted: --shutdown-quorum-wait also works with static membership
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
  - value: server/*/small-quota/leased-puts
    lifted: the puts of a transaction share the pages of the lease index
  - suite: test/regress/regress.py
    file: test/regress/expected/change.out
    old: |
      Downgrade validate success, cluster version 3.7
      $ downgrade validate 3.6 -w json
      {"header":{"cluster_id":CLUSTER,"member_id":MEMBER,"revision":1,"raft_term":N},"version":"3.7"}
    new: |
      ! Error: etcdserver: invalid downgrade target version
      [exit 1]
      $ downgrade validate 3.6 -w json
      ! Error: etcdserver: invalid downgrade target version
      [exit 1]
    corrected: validate approved a downgrade that enable then refused
  - suite: test/kubernetes/chart.py
    lifted: >-
      the hook Job refused every upgrade without a quorum. Members now read the list themselves, so
      only this release's image gets the hook
    old: '"tls.peer.existingSecret=peer"'
    new: '"tls.peer.existingSecret=peer,image.tag=3.7.1-rusd.0.15.0"'
