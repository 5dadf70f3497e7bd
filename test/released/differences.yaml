# Permitted differences from each release (make check-compat).  An entry that is not needed fails.
#
# Each entry has one reason:
#   corrected:  the release gave a wrong result
#   lifted:     the release refused something that now works
#   reworded:   a test quotes one of rusd's own messages; the behaviour is the same
#   released:   a later release already behaves this way; not valid for the last release
#
# An entry for a test replaces its expectation, so that the rest of the test still runs:
#   suite:      the release's test file
#   test:       the test that fails without this entry (optional, saves time)
#   file:       the file to edit, if it is not the suite
#   old, new:   the text and its replacement
#
# An entry for a default or limit names it.  With "lifted", it may only increase:
#   value:      a glob pattern, such as server/256MiB/*/max-connections

288c6b6:
  - suite: test/regress/regress.py
    file: test/regress/expected/help.out
    lifted: ls is a command
    old: "! Error: unknown command \"ls\" for \"rusdctl\"\n! \n! Did you mean this?\n! \tget --prefix --keys-only\n! \n! Run 'rusdctl --help' for usage.\n[exit 1]\n"
    new: ''
  - value: server/*/large-requests/max-connections
    lifted: connections share the request memory that a raised --max-request-bytes adds
  - suite: test/regress/snapshots.py
    test: test_permitted_in_parts
    corrected: a grant replaces the permission for its range, also if another one has the same key
    file: test/lib/content.py
    old: '"parts", "write", "p", "--prefix"'
    new: '"parts", "readwrite", "p", "--prefix"'

ea38ccd:
  - suite: test/cluster/keyrecovery.py
    test: test_unset_variables_and_wrong_options
    lifted: recover --to-time works without an archive
    old: '("needs --archive", "--all", "--to-time=2027-01-01T00:00:00Z"), '
    new: ''
  - suite: test/cluster/archive_reading.py
    test: test_rehearsal_compares_with_the_cluster
    corrected: another history with the same cluster ID was reported as a fault of the archive
    old: |
      "cluster is only at 2" in ctl(twin, *old, fails=True)
              put(twin, b"second", b"other")
              assert "keys differ" in ctl(twin, *old, fails=True)
    new: |
      wait_until(lambda: __import__("identity").history_of(twin), "a history ID")
              assert "endpoints belong to history" in ctl(twin, *old, fails=True)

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
                "s3.path=bucket/../other", "s3.path=bucket/$(POD)", "s3.path=s3://bucket", "s3.path=remote:bucket")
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
  - value: server/*/max-connections
    lifted: fewer dedicated backends leave memory for more connections
  - value: server/*/max-dedicated-backends
    released: the default also depends on the number of cores, and further connections are pooled
  - suite: test/regress/snapshots.py
    released: inspect prints labelled lines
    old: 'told(place.ctl, "inspect",'
    new: '(lambda *words: ", ".join(re.findall("  +(.*)", told(*words))))(place.ctl, "inspect",'
  - suite: test/regress/snapshots.py
    reworded: the error for another member's WAL
    old: which is not in the database
    new: not in this data directory's cluster
  - suite: test/cluster/logs.py
    released: a connection gets its backend with its first byte
    old: 'socket.create_connection(("127.0.0.1", node.client)):'
    new: "socket.create_connection(('127.0.0.1', node.client)) as idle:\n            idle.sendall(b'P')"
  - suite: test/cluster/unix.py
    released: a connection gets its backend with its first byte
    old: |2
                  while len(silent) < 4:
                      silent.append(socket.create_connection(("127.0.0.1", node.client)))
    new: |2
                      except ConnectionResetError:
                          silent.remove(one)
                  while len(silent) < 4:
                      silent.append(socket.create_connection(("127.0.0.1", node.client)))
                      silent[-1].sendall(b"P")
  - suite: test/cluster/unix.py
    released: a connection beyond the limit is closed after its first byte, which resets it
    old: check(one_more.recv(1) == b"", "one beyond --max-connections is closed")
    new: import pytest; one_more.sendall(b"P"); pytest.raises(ConnectionResetError, one_more.recv, 1)
