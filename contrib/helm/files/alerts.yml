# Prometheus alert rules.  doc/alerts.md has a runbook for each.
#	rule_files: [/usr/share/rusd/alerts.yml]
# increase() extrapolates, so small event counts are rounded before they are compared.
groups:
  - name: rusd
    rules:
      - alert: RusdMemberDown
        expr: up == 0 and on (job, instance) last_over_time(rusd_version[7d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"
          runbook: doc/alerts.md#rusdmemberdown

      # A member that its peers know but that is not scraped, or a cluster without any target left.
      - alert: RusdMemberMissing
        expr: >-
          (etcd_network_known_peers unless on (job, namespace, Remote)
          label_replace(count by (job, namespace, Local) (etcd_network_known_peers), "Remote", "$1", "Local", "(.*)")
          or last_over_time(rusd_version[1h]) unless on (job, namespace) up)
          unless on (job, namespace) (up == 0 and on (job, instance) last_over_time(rusd_version[7d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.Remote }}Peer {{ . }} of {{ end }}{{ $labels.instance }} has no scrape target"
          runbook: doc/alerts.md#rusdmembermissing

      - alert: RusdNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader"
          runbook: doc/alerts.md#rusdnoleader

      - alert: RusdCorruption
        expr: >-
          rusd_condition{condition=~".*-corrupt"} == 1
          or on (job, instance) rusd_alarm{type="CORRUPT"} == 1
          or on (job, instance) increase(rusd_wal_corruptions_total[1h]) > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports corruption"
          runbook: doc/alerts.md#rusdcorruption

      - alert: RusdRepairBlocked
        expr: rusd_condition{condition=~"repair-.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot repair its corrupt files: {{ $labels.condition }}"
          runbook: doc/alerts.md#rusdrepairblocked

      - alert: RusdHistoryMismatch
        expr: rusd_condition{condition="history-mismatch"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a peer with a different cluster history"
          runbook: doc/alerts.md#rusdhistorymismatch

      - alert: RusdReplicationStalled
        expr: >-
          rusd_condition{condition=~
          "commit-stalled|replication-stalled|not-replicating"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports stalled replication: {{ $labels.condition }}"
          runbook: doc/alerts.md#rusdreplicationstalled

      - alert: RusdStandsStill
        expr: rusd_ill == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is stalled: {{ $labels.work }}"
          runbook: doc/alerts.md#rusdstandsstill

      - alert: RusdDiskFull
        expr: rusd_wal_no_room + rusd_data_no_room > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          runbook: doc/alerts.md#rusddiskfull

      - alert: RusdQuotaNearlyUsed
        expr: rusd_quota_used_bytes / (etcd_server_quota_backend_bytes > 0) > 0.9
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota"
          runbook: doc/alerts.md#rusdquotanearlyused

      - alert: RusdRepaired
        expr: >-
          sum by (job, instance) (increase(rusd_repairs_total[1d])) > 0
          or max by (job, instance) (rusd_recent_repairs) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has repaired corruption: check its disk"
          runbook: doc/alerts.md#rusdrepaired

      - alert: RusdServesAlone
        expr: rusd_witness_held == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} depends on the witness: new writes are not replicated"
          runbook: doc/alerts.md#rusdservesalone

      - alert: RusdWitnessAway
        expr: rusd_witness_answered_seconds > 120
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The witness has not responded to {{ $labels.instance }} for {{ $value | humanizeDuration }}"
          runbook: doc/alerts.md#rusdwitnessaway

      - alert: RusdWitnessProblem
        expr: rusd_condition{condition=~"witness-.*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports a problem with the witness: {{ $labels.condition }}"
          runbook: doc/alerts.md#rusdwitnessproblem

      - alert: RusdTlsReloadFailed
        expr: rusd_condition{condition="tls-reload-failed"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its new TLS files"
          runbook: doc/alerts.md#rusdtlsreloadfailed

      # A port scan is too brief for this, and a TCP probe begins no handshake.
      - alert: RusdTlsHandshakesFail
        expr: increase(rusd_tls_handshakes_total{result="refused"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "TLS handshakes with {{ $labels.instance }} keep failing"
          runbook: doc/alerts.md#rusdtlshandshakesfail

      - alert: RusdSecuritySettingIgnored
        expr: rusd_condition{condition="security-setting-ignored"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a security setting without effect"
          runbook: doc/alerts.md#rusdsecuritysettingignored

      - alert: RusdPeerCannotReconnect
        expr: rusd_condition{condition="peer-cannot-reconnect"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} depends on a peer link that it could not reopen"
          runbook: doc/alerts.md#rusdpeercannotreconnect

      - alert: RusdHelperFailing
        expr: rusd_condition{condition="helper-failing"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a helper process that keeps dying"
          runbook: doc/alerts.md#rusdhelperfailing

      - alert: RusdCertificateExpiring
        expr: rusd_tls_expiry_timestamp_seconds and rusd_tls_renewal_due_timestamp_seconds < time()
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A certificate in --{{ $labels.flag }} of {{ $labels.instance }} expires at {{ $value | humanizeTimestamp }}"
          runbook: doc/alerts.md#rusdcertificateexpiring

      - alert: RusdInitialClusterStale
        expr: rusd_condition{condition="initial-cluster-stale"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has an outdated --initial-cluster"
          runbook: doc/alerts.md#rusdinitialclusterstale

      - alert: RusdMemberCondition
        expr: >-
          rusd_condition{condition!~".*-corrupt|repair-.*|history-mismatch|witness-.*|peer-cannot-reconnect",
          condition!~"archive-.*|helper-failing|tls-reload-failed|security-setting-ignored|initial-cluster-stale",
          condition!~"commit-stalled|replication-stalled|not-replicating|restore.*"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has had a condition for 15 minutes: {{ $labels.condition }}"
          runbook: doc/alerts.md#rusdmembercondition

      - alert: RusdQuotaFills
        expr: rusd_quota_used_bytes / (etcd_server_quota_backend_bytes > 0) > 0.75
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota"
          runbook: doc/alerts.md#rusdquotafills

      - alert: RusdManyElections
        expr: round(increase(etcd_server_leader_changes_seen_total[15m])) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value }} leader changes in 15 minutes"
          runbook: doc/alerts.md#rusdmanyelections

      - alert: RusdWritesFail
        expr: >-
          sum by (job, instance) (rate(grpc_server_handled_total{grpc_service="etcdserverpb.KV", grpc_method!="Range",
          grpc_code=~"ResourceExhausted|Unavailable|DeadlineExceeded|DataLoss|Internal|Unknown|AlreadyExists"}[5m])) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} writes per second are failing on {{ $labels.instance }}"
          runbook: doc/alerts.md#rusdwritesfail

      - alert: RusdLogDiskSlow
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 WAL fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook: doc/alerts.md#rusdlogdiskslow

      - alert: RusdSlowReadsEnded
        expr: increase(rusd_snapshots_ended_total[15m]) + increase(rusd_backends_killed_total[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has canceled slow reads to reclaim pages"
          runbook: doc/alerts.md#rusdslowreadsended

      - alert: RusdClientsRefused
        expr: increase(rusd_memory_refused_total[15m]) + increase(rusd_connections_refused_total[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has rejected requests or connections"
          runbook: doc/alerts.md#rusdclientsrefused

      - alert: RusdArchiveBehind
        expr: >-
          rusd_condition{condition=~"archive-.*"} == 1
          or on (job, instance) min_over_time(rusd_archive_waiting_bytes[1h]) > 1e9
          or on (job, instance) increase(rusd_archive_files_total{result="given up"}[1h]) > 0
          or on (job, instance) round(increase(rusd_archive_files_total{result="failed"}[15m])) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot archive its WAL or backups"
          runbook: doc/alerts.md#rusdarchivebehind

      - alert: RusdRestarts
        expr: changes(process_start_time_seconds[1h]) > 2 and on (job, instance) last_over_time(rusd_version[1h])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is restarting repeatedly"
          runbook: doc/alerts.md#rusdrestarts

      - alert: RusdRestored
        expr: >-
          rusd_restore_timestamp_seconds
          and ignoring (source, revision, reached, condition) rusd_condition{condition="restored"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} was restored from {{ $labels.source }}, and lacks any writes after {{ $labels.reached }}"
          runbook: doc/alerts.md#rusdrestored

      - alert: RusdRestoreIncomplete
        expr: rusd_condition{condition=~"restored-without-witness|restore-target-unused"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.condition }}"
          runbook: doc/alerts.md#rusdrestoreincomplete

      - alert: RusdBackupUnproven
        expr: >-
          rusd_archive_rehearsal_failed == 1
          or time() - (rusd_archive_rehearsal_timestamp_seconds > 0) > 26 * 3600
          or time() - (rusd_archive_current_timestamp_seconds > 0) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.instance }} is stale, or has no recent successful rehearsal"
          runbook: doc/alerts.md#rusdbackupunproven
