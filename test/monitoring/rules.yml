# "promtool test rules": each alert is raised for the one member that has its trouble, and for no other.
#	promtool test rules test/monitoring/rules.yml
rule_files: [../../contrib/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      # A member that is well.  It was restarted once, and copies a large backup into the archive.
      - {series: 'up{job="kv", instance="well"}', values: '1x120'}
      - {series: 'rusd_version{job="kv", instance="well", version="0.1.0"}', values: '1x120'}
      - {series: 'process_start_time_seconds{job="kv", instance="well"}', values: '1000x60 0 2000x59'}
      - {series: 'etcd_server_has_leader{job="kv", instance="well"}', values: '1x120'}
      - {series: 'etcd_server_leader_changes_seen_total{job="kv", instance="well"}', values: '1x100 2x19'}
      - {series: 'grpc_server_handled_total{job="kv", instance="well", grpc_service="etcdserverpb.KV", grpc_method="Put", grpc_code="ResourceExhausted"}', values: '0+10x120'}
      - {series: 'grpc_server_handled_total{job="kv", instance="well", grpc_service="etcdserverpb.KV", grpc_method="Put", grpc_code="InvalidArgument"}', values: '0+900x120'}
      - {series: 'grpc_server_handled_total{job="kv", instance="well", grpc_service="etcdserverpb.KV", grpc_method="Range", grpc_code="DeadlineExceeded"}', values: '0+900x120'}
      - {series: 'rusd_ill{job="kv", instance="well", work="apply"}', values: '0x120'}
      - {series: 'rusd_wal_no_room{job="kv", instance="well"}', values: '0x120'}
      - {series: 'rusd_data_no_room{job="kv", instance="well"}', values: '0x120'}
      - {series: 'etcd_server_quota_backend_bytes{job="kv", instance="well"}', values: '2e9x120'}
      - {series: 'rusd_quota_used_bytes{job="kv", instance="well"}', values: '14e8x120'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="well", le="0.256"}', values: '0+60x120'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="well", le="1.024"}', values: '0+60x120'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="well", le="+Inf"}', values: '0+60x120'}
      - {series: 'rusd_snapshots_ended_total{job="kv", instance="well"}', values: '5x120'}
      - {series: 'rusd_backends_killed_total{job="kv", instance="well"}', values: '1x120'}
      - {series: 'rusd_memory_refused_total{job="kv", instance="well"}', values: '7x120'}
      - {series: 'rusd_connections_refused_total{job="kv", instance="well"}', values: '7x120'}
      - {series: 'rusd_archive_waiting_bytes{job="kv", instance="well"}', values: '5e7x100 8e9x19'}
      - {series: 'rusd_archive_files_total{job="kv", instance="well", result="failed"}', values: '0x110 1x9'}
      - {series: 'rusd_archive_files_total{job="kv", instance="well", result="given up"}', values: '0x120'}
      # Other programs, of which the rules say nothing.
      - {series: 'up{job="web", instance="other"}', values: '0x120'}
      - {series: 'process_start_time_seconds{job="web", instance="other"}', values: '0+1x120'}
      # No quota.
      - {series: 'etcd_server_quota_backend_bytes{job="kv", instance="unlimited"}', values: '-1x120'}
      - {series: 'rusd_quota_used_bytes{job="kv", instance="unlimited"}', values: '1e12x120'}
      # Members with one trouble each.
      - {series: 'up{job="kv", instance="down"}', values: '1x60 0x59'}
      - {series: 'rusd_version{job="kv", instance="down", version="0.1.0"}', values: '1x60 stale'}
      - {series: 'etcd_server_has_leader{job="kv", instance="alone"}', values: '0x120'}
      - {series: 'rusd_ill{job="kv", instance="still", work="flush"}', values: '1x120'}
      - {series: 'rusd_wal_no_room{job="kv", instance="full"}', values: '0x120'}
      - {series: 'rusd_data_no_room{job="kv", instance="full"}', values: '1x120'}
      - {series: 'rusd_quota_used_bytes{job="kv", instance="large"}', values: '19e8x120'}
      - {series: 'etcd_server_quota_backend_bytes{job="kv", instance="large"}', values: '2e9x120'}
      - {series: 'rusd_witness_held{job="kv", instance="well"}', values: '0x100 1 0x18'}
      - {series: 'rusd_witness_answered_seconds{job="kv", instance="well"}', values: '29x120'}
      - {series: 'rusd_witness_held{job="kv", instance="left"}', values: '1x120'}
      - {series: 'rusd_witness_answered_seconds{job="kv", instance="unheard"}', values: '0+60x120'}
      - {series: 'rusd_quota_used_bytes{job="kv", instance="filling"}', values: '16e8x120'}
      - {series: 'etcd_server_quota_backend_bytes{job="kv", instance="filling"}', values: '2e9x120'}
      - {series: 'etcd_server_leader_changes_seen_total{job="kv", instance="restless"}', values: '0+1x120'}
      - {series: 'grpc_server_handled_total{job="kv", instance="failing", grpc_service="etcdserverpb.KV", grpc_method="Put", grpc_code="ResourceExhausted"}', values: '0+600x120'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="slow", le="0.512"}', values: '0+0x120'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="slow", le="1.024"}', values: '0+60x120'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="slow", le="+Inf"}', values: '0+60x120'}
      - {series: 'rusd_snapshots_ended_total{job="kv", instance="read"}', values: '0x110 1x9'}
      - {series: 'rusd_backends_killed_total{job="kv", instance="read"}', values: '0x120'}
      - {series: 'rusd_memory_refused_total{job="kv", instance="crowded"}', values: '0x120'}
      - {series: 'rusd_connections_refused_total{job="kv", instance="crowded"}', values: '0x110 20x9'}
      - {series: 'rusd_archive_waiting_bytes{job="kv", instance="behind"}', values: '2e9x120'}
      - {series: 'rusd_archive_files_total{job="kv", instance="refused", result="failed"}', values: '0+1x120'}
      - {series: 'rusd_archive_files_total{job="kv", instance="lost", result="given up"}', values: '0x100 1x19'}
      - {series: 'rusd_version{job="kv", instance="restarted", version="0.1.0"}', values: '1x120'}
      - {series: 'process_start_time_seconds{job="kv", instance="restarted"}', values: '1000x100 2000 3000 4000x17'}
    alert_rule_test:
      - eval_time: 118m
        alertname: RusdMemberDown
        exp_alerts:
          - exp_labels: {job: kv, instance: down, severity: critical}
            exp_annotations: {summary: "down is down", runbook: doc/alerts.md#rusdmemberdown}
      - eval_time: 118m
        alertname: RusdNoLeader
        exp_alerts:
          - exp_labels: {job: kv, instance: alone, severity: critical}
            exp_annotations: {summary: "alone has no leader", runbook: doc/alerts.md#rusdnoleader}
      - eval_time: 118m
        alertname: RusdStandsStill
        exp_alerts:
          - exp_labels: {job: kv, instance: still, work: flush, severity: critical}
            exp_annotations: {summary: "still is stalled: flush", runbook: doc/alerts.md#rusdstandsstill}
      - eval_time: 118m
        alertname: RusdDiskFull
        exp_alerts:
          - exp_labels: {job: kv, instance: full, severity: critical}
            exp_annotations: {summary: "The disk of full is full", runbook: doc/alerts.md#rusddiskfull}
      - eval_time: 118m
        alertname: RusdQuotaNearlyUsed
        exp_alerts:
          - exp_labels: {job: kv, instance: large, severity: critical}
            exp_annotations: {summary: "large uses 95% of its quota", runbook: doc/alerts.md#rusdquotanearlyused}
      - eval_time: 118m
        alertname: RusdServesAlone
        exp_alerts:
          - exp_labels: {job: kv, instance: left, severity: warning}
            exp_annotations: {summary: "left depends on the witness: new writes are not replicated", runbook: doc/alerts.md#rusdservesalone}
      - eval_time: 118m
        alertname: RusdWitnessAway
        exp_alerts:
          - exp_labels: {job: kv, instance: unheard, severity: warning}
            exp_annotations: {summary: "The witness has not responded to unheard for 1h 58m 0s", runbook: doc/alerts.md#rusdwitnessaway}
      - eval_time: 118m
        alertname: RusdQuotaFills
        exp_alerts:
          - exp_labels: {job: kv, instance: filling, severity: warning}
            exp_annotations: {summary: "filling uses 80% of its quota", runbook: doc/alerts.md#rusdquotafills}
          - exp_labels: {job: kv, instance: large, severity: warning}
            exp_annotations: {summary: "large uses 95% of its quota", runbook: doc/alerts.md#rusdquotafills}
      - eval_time: 118m
        alertname: RusdManyElections
        exp_alerts:
          - exp_labels: {job: kv, instance: restless, severity: warning}
            exp_annotations: {summary: "restless has seen 15 leader changes in 15 minutes", runbook: doc/alerts.md#rusdmanyelections}
      - eval_time: 118m
        alertname: RusdWritesFail
        exp_alerts:
          - exp_labels: {job: kv, instance: failing, severity: warning}
            exp_annotations: {summary: "10 writes per second are failing on failing", runbook: doc/alerts.md#rusdwritesfail}
      - eval_time: 118m
        alertname: RusdLogDiskSlow
        exp_alerts:
          - exp_labels: {job: kv, instance: slow, severity: warning}
            exp_annotations: {summary: "p99 WAL fsync latency on slow is 1.019s", runbook: doc/alerts.md#rusdlogdiskslow}
      - eval_time: 118m
        alertname: RusdSlowReadsEnded
        exp_alerts:
          - exp_labels: {job: kv, instance: read, severity: warning}
            exp_annotations: {summary: "read has canceled slow reads to reclaim pages", runbook: doc/alerts.md#rusdslowreadsended}
      - eval_time: 118m
        alertname: RusdClientsRefused
        exp_alerts:
          - exp_labels: {job: kv, instance: crowded, severity: warning}
            exp_annotations: {summary: "crowded has rejected requests or connections", runbook: doc/alerts.md#rusdclientsrefused}
      - eval_time: 118m
        alertname: RusdArchiveBehind
        exp_alerts:
          - exp_labels: {job: kv, instance: behind, severity: warning}
            exp_annotations: {summary: "behind cannot archive its WAL or backups", runbook: doc/alerts.md#rusdarchivebehind}
          - exp_labels: {job: kv, instance: lost, result: given up, severity: warning}
            exp_annotations: {summary: "lost cannot archive its WAL or backups", runbook: doc/alerts.md#rusdarchivebehind}
          - exp_labels: {job: kv, instance: refused, result: failed, severity: warning}
            exp_annotations: {summary: "refused cannot archive its WAL or backups", runbook: doc/alerts.md#rusdarchivebehind}
      - eval_time: 118m
        alertname: RusdRestarts
        exp_alerts:
          - exp_labels: {job: kv, instance: restarted, severity: warning}
            exp_annotations: {summary: "restarted is restarting repeatedly", runbook: doc/alerts.md#rusdrestarts}

  # The bounds, and how long an alert waits.  One member has everything just too often, too much or too long, from minute 71 on; the other has not.
  - interval: 1m
    input_series:
      - {series: 'rusd_version{job="kv", instance="over", version="0.1.0"}', values: '1x130'}
      - {series: 'rusd_version{job="kv", instance="under", version="0.1.0"}', values: '1x130'}
      - {series: 'up{job="kv", instance="over"}', values: '1x70 0x60'}
      - {series: 'up{job="kv", instance="under"}', values: '1x70 0x4 1x55'}
      - {series: 'etcd_server_has_leader{job="kv", instance="over"}', values: '1x70 0x60'}
      - {series: 'etcd_server_has_leader{job="kv", instance="under"}', values: '1x70 0 1x59'}
      - {series: 'rusd_ill{job="kv", instance="over", work="apply"}', values: '0x70 1x60'}
      - {series: 'rusd_ill{job="kv", instance="under", work="apply"}', values: '0x70 1 0x59'}
      - {series: 'rusd_wal_no_room{job="kv", instance="over"}', values: '0x70 1x60'}
      - {series: 'rusd_data_no_room{job="kv", instance="over"}', values: '0x130'}
      - {series: 'rusd_wal_no_room{job="kv", instance="under"}', values: '0x70 1 0x59'}
      - {series: 'rusd_data_no_room{job="kv", instance="under"}', values: '0x130'}
      - {series: 'etcd_server_quota_backend_bytes{job="kv", instance="over"}', values: '2e9x130'}
      - {series: 'rusd_quota_used_bytes{job="kv", instance="over"}', values: '0x70 152e7x20 182e7x40'}
      - {series: 'rusd_quota_used_bytes{job="kv", instance="under"}', values: '0x70 148e7x20 178e7x40'}
      - {series: 'etcd_server_quota_backend_bytes{job="kv", instance="under"}', values: '2e9x130'}
      - {series: 'rusd_witness_held{job="kv", instance="over"}', values: '0x70 1x60'}
      - {series: 'rusd_witness_held{job="kv", instance="under"}', values: '0x70 1x4 0x55'}
      - {series: 'rusd_witness_answered_seconds{job="kv", instance="over"}', values: '0x70 121x60'}
      - {series: 'rusd_witness_answered_seconds{job="kv", instance="under"}', values: '0x70 119x60'}
      # "increase" finds more than 3 here, because it also guesses what came before the first figure.
      - {series: 'etcd_server_leader_changes_seen_total{job="kv", instance="under"}', values: '_x62 5x8 8x60'}
      - {series: 'etcd_server_leader_changes_seen_total{job="kv", instance="over"}', values: '_x62 5x8 9x60'}
      - {series: 'grpc_server_handled_total{job="kv", instance="over", grpc_service="etcdserverpb.KV", grpc_method="Put", grpc_code="ResourceExhausted"}', values: '0x70 303+303x60'}
      - {series: 'grpc_server_handled_total{job="kv", instance="under", grpc_service="etcdserverpb.KV", grpc_method="Put", grpc_code="ResourceExhausted"}', values: '0x70 297+297x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="over", le="0.256"}', values: '0x70 960+960x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="over", le="0.512"}', values: '0x70 991+991x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="over", le="+Inf"}', values: '0x70 1000+1000x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="under", le="0.256"}', values: '0x70 960+960x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="under", le="0.512"}', values: '0x70 993+993x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv", instance="under", le="+Inf"}', values: '0x70 1000+1000x60'}
      - {series: 'rusd_snapshots_ended_total{job="kv", instance="over"}', values: '7x130'}
      - {series: 'rusd_backends_killed_total{job="kv", instance="over"}', values: '7x70 8x60'}
      - {series: 'rusd_memory_refused_total{job="kv", instance="over"}', values: '7x70 8x60'}
      - {series: 'rusd_connections_refused_total{job="kv", instance="over"}', values: '7x130'}
      - {series: 'rusd_archive_waiting_bytes{job="kv", instance="over"}', values: '0x10 102e7x120'}
      - {series: 'rusd_archive_waiting_bytes{job="kv", instance="under"}', values: '0x10 98e7x120'}
      - {series: 'rusd_archive_files_total{job="kv", instance="over by count", result="failed"}', values: '_x62 5x8 9x60'}
      - {series: 'rusd_archive_files_total{job="kv", instance="under", result="failed"}', values: '_x62 5x8 8x60'}
      - {series: 'process_start_time_seconds{job="kv", instance="over"}', values: '1000x70 2000 3000 4000x58'}
      - {series: 'process_start_time_seconds{job="kv", instance="under"}', values: '1000x70 2000 3000x59'}
    alert_rule_test:
      - {eval_time: 75m, alertname: RusdMemberDown, exp_alerts: []}
      - eval_time: 76m
        alertname: RusdMemberDown
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: critical}
            exp_annotations: {summary: "over is down", runbook: doc/alerts.md#rusdmemberdown}
      - {eval_time: 71m, alertname: RusdNoLeader, exp_alerts: []}
      - eval_time: 72m
        alertname: RusdNoLeader
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: critical}
            exp_annotations: {summary: "over has no leader", runbook: doc/alerts.md#rusdnoleader}
      - {eval_time: 71m, alertname: RusdStandsStill, exp_alerts: []}
      - eval_time: 72m
        alertname: RusdStandsStill
        exp_alerts:
          - exp_labels: {job: kv, instance: over, work: apply, severity: critical}
            exp_annotations: {summary: "over is stalled: apply", runbook: doc/alerts.md#rusdstandsstill}
      - {eval_time: 71m, alertname: RusdDiskFull, exp_alerts: []}
      - eval_time: 72m
        alertname: RusdDiskFull
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: critical}
            exp_annotations: {summary: "The disk of over is full", runbook: doc/alerts.md#rusddiskfull}
      - {eval_time: 101m, alertname: RusdQuotaNearlyUsed, exp_alerts: []}
      - eval_time: 102m
        alertname: RusdQuotaNearlyUsed
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: critical}
            exp_annotations: {summary: "over uses 91% of its quota", runbook: doc/alerts.md#rusdquotanearlyused}
      - {eval_time: 75m, alertname: RusdServesAlone, exp_alerts: []}
      - eval_time: 76m
        alertname: RusdServesAlone
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "over depends on the witness: new writes are not replicated", runbook: doc/alerts.md#rusdservesalone}
      - {eval_time: 73m, alertname: RusdWitnessAway, exp_alerts: []}
      - eval_time: 74m
        alertname: RusdWitnessAway
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "The witness has not responded to over for 2m 1s", runbook: doc/alerts.md#rusdwitnessaway}
      - {eval_time: 80m, alertname: RusdQuotaFills, exp_alerts: []}
      - eval_time: 81m
        alertname: RusdQuotaFills
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "over uses 76% of its quota", runbook: doc/alerts.md#rusdquotafills}
      - {eval_time: 75m, alertname: RusdManyElections, exp_alerts: []}
      - eval_time: 76m
        alertname: RusdManyElections
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "over has seen 4 leader changes in 15 minutes", runbook: doc/alerts.md#rusdmanyelections}
      - {eval_time: 86m, alertname: RusdManyElections, exp_alerts: []}
      - {eval_time: 84m, alertname: RusdWritesFail, exp_alerts: []}
      - eval_time: 85m
        alertname: RusdWritesFail
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "5.05 writes per second are failing on over", runbook: doc/alerts.md#rusdwritesfail}
      - {eval_time: 80m, alertname: RusdLogDiskSlow, exp_alerts: []}
      - eval_time: 81m
        alertname: RusdLogDiskSlow
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "p99 WAL fsync latency on over is 503.7ms", runbook: doc/alerts.md#rusdlogdiskslow}
      - {eval_time: 71m, alertname: RusdSlowReadsEnded, exp_alerts: []}
      - eval_time: 72m
        alertname: RusdSlowReadsEnded
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "over has canceled slow reads to reclaim pages", runbook: doc/alerts.md#rusdslowreadsended}
      - {eval_time: 86m, alertname: RusdSlowReadsEnded, exp_alerts: []}
      - {eval_time: 71m, alertname: RusdClientsRefused, exp_alerts: []}
      - eval_time: 72m
        alertname: RusdClientsRefused
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "over has rejected requests or connections", runbook: doc/alerts.md#rusdclientsrefused}
      - {eval_time: 86m, alertname: RusdClientsRefused, exp_alerts: []}
      - {eval_time: 75m, alertname: RusdArchiveBehind, exp_alerts: []}
      - eval_time: 76m
        alertname: RusdArchiveBehind
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "over cannot archive its WAL or backups", runbook: doc/alerts.md#rusdarchivebehind}
          - exp_labels: {job: kv, instance: over by count, result: failed, severity: warning}
            exp_annotations: {summary: "over by count cannot archive its WAL or backups", runbook: doc/alerts.md#rusdarchivebehind}
      - {eval_time: 73m, alertname: RusdRestarts, exp_alerts: []}
      - eval_time: 74m
        alertname: RusdRestarts
        exp_alerts:
          - exp_labels: {job: kv, instance: over, severity: warning}
            exp_annotations: {summary: "over is restarting repeatedly", runbook: doc/alerts.md#rusdrestarts}
  # Clusters with one job name, as the chart labels them.  At minute 10, member b of each loses its target or fails.
  - interval: 1m
    input_series:
      - {series: 'up{job="kv", namespace="gone", instance="gone/a"}', values: '1x80'}
      - {series: 'rusd_version{job="kv", namespace="gone", instance="gone/a"}', values: '1x80'}
      - {series: 'up{job="kv", namespace="gone", instance="gone/b"}', values: '1x9 stale'}
      - {series: 'rusd_version{job="kv", namespace="gone", instance="gone/b"}', values: '1x9 stale'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="gone", instance="gone/a", Local="a", Remote="a"}', values: '1x80'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="gone", instance="gone/a", Local="a", Remote="b"}', values: '1x80'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="gone", instance="gone/b", Local="b", Remote="a"}', values: '1x9 stale'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="gone", instance="gone/b", Local="b", Remote="b"}', values: '1x9 stale'}
      # RusdMemberDown reports this one.
      - {series: 'up{job="kv", namespace="down", instance="down/a"}', values: '1x80'}
      - {series: 'rusd_version{job="kv", namespace="down", instance="down/a"}', values: '1x80'}
      - {series: 'up{job="kv", namespace="down", instance="down/b"}', values: '1x9 0x70'}
      - {series: 'rusd_version{job="kv", namespace="down", instance="down/b"}', values: '1x9 stale'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="down", instance="down/a", Local="a", Remote="a"}', values: '1x80'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="down", instance="down/a", Local="a", Remote="b"}', values: '1x80'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="down", instance="down/b", Local="b", Remote="a"}', values: '1x9 stale'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="down", instance="down/b", Local="b", Remote="b"}', values: '1x9 stale'}
      # It was removed from the cluster.
      - {series: 'up{job="kv", namespace="scaled", instance="scaled/a"}', values: '1x80'}
      - {series: 'rusd_version{job="kv", namespace="scaled", instance="scaled/a"}', values: '1x80'}
      - {series: 'up{job="kv", namespace="scaled", instance="scaled/b"}', values: '1x9 stale'}
      - {series: 'rusd_version{job="kv", namespace="scaled", instance="scaled/b"}', values: '1x9 stale'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="scaled", instance="scaled/a", Local="a", Remote="a"}', values: '1x80'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="scaled", instance="scaled/a", Local="a", Remote="b"}', values: '1x9 stale'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="scaled", instance="scaled/b", Local="b", Remote="a"}', values: '1x9 stale'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="scaled", instance="scaled/b", Local="b", Remote="b"}', values: '1x9 stale'}
      # It was the only member.
      - {series: 'up{job="kv", namespace="single", instance="single/b"}', values: '1x9 stale'}
      - {series: 'rusd_version{job="kv", namespace="single", instance="single/b"}', values: '1x9 stale'}
      - {series: 'etcd_network_known_peers{job="kv", namespace="single", instance="single/b", Local="b", Remote="b"}', values: '1x9 stale'}
    alert_rule_test:
      - {eval_time: 14m, alertname: RusdMemberMissing, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdMemberMissing
        exp_alerts:
          - &missing
            exp_labels: {job: kv, namespace: gone, instance: gone/a, Local: a, Remote: b, severity: critical}
            exp_annotations: {summary: "Peer b of gone/a has no scrape target", runbook: doc/alerts.md#rusdmembermissing}
          - exp_labels: {job: kv, namespace: single, instance: single/b, severity: critical}
            exp_annotations: {summary: "single/b has no scrape target", runbook: doc/alerts.md#rusdmembermissing}
      - {eval_time: 75m, alertname: RusdMemberMissing, exp_alerts: [*missing]}
  # A repair that runs is no alert.  One at startup may leave a counter unchanged across the restart.
  - interval: 1m
    input_series:
      - {series: 'rusd_condition{job="kv", instance="m", condition="repair-no-source"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="repairing-data"}', values: '0x9 1x5 0x84'}
      - {series: 'rusd_repairs_total{job="kv", instance="m", file="data"}', values: '0x39 1x10'}
      - {series: 'rusd_repairs_total{job="kv", instance="m", file="map"}', values: '0x39 1x10'}
      - {series: 'rusd_recent_repairs{job="kv", instance="m"}', values: '0x39 1x10'}
      - {series: 'rusd_repairs_total{job="kv", instance="restarted", file="wal"}', values: '1x50'}
      - {series: 'rusd_recent_repairs{job="kv", instance="restarted"}', values: '0x39 1x10'}
    alert_rule_test:
      - {eval_time: 10m, alertname: RusdRepairBlocked, exp_alerts: []}
      - eval_time: 11m
        alertname: RusdRepairBlocked
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: repair-no-source, severity: critical}
            exp_annotations: {summary: "m cannot repair its corrupt files: repair-no-source", runbook: doc/alerts.md#rusdrepairblocked}
      - {eval_time: 30m, alertname: RusdMemberCondition, exp_alerts: []}
      - {eval_time: 39m, alertname: RusdRepaired, exp_alerts: []}
      - eval_time: 41m
        alertname: RusdRepaired
        exp_alerts:
          - exp_labels: {job: kv, instance: m, severity: warning}
            exp_annotations: {summary: "m has repaired corruption: check its disk", runbook: doc/alerts.md#rusdrepaired}
          - exp_labels: {job: kv, instance: restarted, severity: warning}
            exp_annotations: {summary: "restarted has repaired corruption: check its disk", runbook: doc/alerts.md#rusdrepaired}
      - {eval_time: 41m, alertname: RusdRepairBlocked, exp_alerts: []}
  # Conditions begin at minute 10 and end at minute 40.  Each raises exactly one alert.
  - interval: 1m
    input_series:
      - {series: 'rusd_condition{job="kv", instance="m", condition="data-corrupt"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="wal-corrupt"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="history-mismatch"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="commit-stalled"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="replication-stalled"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="not-replicating"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="witness-not-fenced"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="witness-read-only"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="peer-refused"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="peer-cannot-reconnect"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="helper-failing"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="archive-stopped"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="archive-failing"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="archive-behind"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="tls-reload-failed"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="security-setting-ignored"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="initial-cluster-stale"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="awaiting-snapshot"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_alarm{job="kv", instance="alarmed", type="CORRUPT"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_alarm{job="kv", instance="full", type="NOSPACE"}', values: '1x100'}
      - {series: 'rusd_wal_corruptions_total{job="kv", instance="repaired"}', values: '0x9 1x90'}
    alert_rule_test:
      - {eval_time: 9m, alertname: RusdCorruption, exp_alerts: []}
      - eval_time: 10m
        alertname: RusdCorruption
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: data-corrupt, severity: critical}
            exp_annotations: {summary: "m reports corruption", runbook: doc/alerts.md#rusdcorruption}
          - exp_labels: {job: kv, instance: m, condition: wal-corrupt, severity: critical}
            exp_annotations: {summary: "m reports corruption", runbook: doc/alerts.md#rusdcorruption}
          - exp_labels: {job: kv, instance: alarmed, type: CORRUPT, severity: critical}
            exp_annotations: {summary: "alarmed reports corruption", runbook: doc/alerts.md#rusdcorruption}
          - exp_labels: {job: kv, instance: repaired, severity: critical}
            exp_annotations: {summary: "repaired reports corruption", runbook: doc/alerts.md#rusdcorruption}
      - {eval_time: 71m, alertname: RusdCorruption, exp_alerts: []}
      - {eval_time: 10m, alertname: RusdHistoryMismatch, exp_alerts: []}
      - eval_time: 11m
        alertname: RusdHistoryMismatch
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: history-mismatch, severity: critical}
            exp_annotations: {summary: "m has a peer with a different cluster history", runbook: doc/alerts.md#rusdhistorymismatch}
      - {eval_time: 41m, alertname: RusdHistoryMismatch, exp_alerts: []}
      - {eval_time: 10m, alertname: RusdReplicationStalled, exp_alerts: []}
      - eval_time: 11m
        alertname: RusdReplicationStalled
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: commit-stalled, severity: critical}
            exp_annotations: {summary: "m reports stalled replication: commit-stalled", runbook: doc/alerts.md#rusdreplicationstalled}
          - exp_labels: {job: kv, instance: m, condition: replication-stalled, severity: critical}
            exp_annotations: {summary: "m reports stalled replication: replication-stalled", runbook: doc/alerts.md#rusdreplicationstalled}
          - exp_labels: {job: kv, instance: m, condition: not-replicating, severity: critical}
            exp_annotations: {summary: "m reports stalled replication: not-replicating", runbook: doc/alerts.md#rusdreplicationstalled}
      - {eval_time: 41m, alertname: RusdReplicationStalled, exp_alerts: []}
      - {eval_time: 14m, alertname: RusdWitnessProblem, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdWitnessProblem
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: witness-not-fenced, severity: warning}
            exp_annotations: {summary: "m reports a problem with the witness: witness-not-fenced", runbook: doc/alerts.md#rusdwitnessproblem}
          - exp_labels: {job: kv, instance: m, condition: witness-read-only, severity: warning}
            exp_annotations: {summary: "m reports a problem with the witness: witness-read-only", runbook: doc/alerts.md#rusdwitnessproblem}
      - {eval_time: 41m, alertname: RusdWitnessProblem, exp_alerts: []}
      - {eval_time: 14m, alertname: RusdArchiveBehind, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdArchiveBehind
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: archive-stopped, severity: warning}
            exp_annotations: {summary: "m cannot archive its WAL or backups", runbook: doc/alerts.md#rusdarchivebehind}
          - exp_labels: {job: kv, instance: m, condition: archive-failing, severity: warning}
            exp_annotations: {summary: "m cannot archive its WAL or backups", runbook: doc/alerts.md#rusdarchivebehind}
          - exp_labels: {job: kv, instance: m, condition: archive-behind, severity: warning}
            exp_annotations: {summary: "m cannot archive its WAL or backups", runbook: doc/alerts.md#rusdarchivebehind}
      - {eval_time: 41m, alertname: RusdArchiveBehind, exp_alerts: []}
      - {eval_time: 14m, alertname: RusdHelperFailing, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdHelperFailing
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: helper-failing, severity: warning}
            exp_annotations: {summary: "m has a helper process that keeps dying", runbook: doc/alerts.md#rusdhelperfailing}
      - {eval_time: 41m, alertname: RusdHelperFailing, exp_alerts: []}
      - {eval_time: 14m, alertname: RusdTlsReloadFailed, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdTlsReloadFailed
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: tls-reload-failed, severity: warning}
            exp_annotations: {summary: "m cannot use its new TLS files", runbook: doc/alerts.md#rusdtlsreloadfailed}
      - {eval_time: 41m, alertname: RusdTlsReloadFailed, exp_alerts: []}
      - {eval_time: 14m, alertname: RusdSecuritySettingIgnored, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdSecuritySettingIgnored
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: security-setting-ignored, severity: warning}
            exp_annotations: {summary: "m has a security setting without effect", runbook: doc/alerts.md#rusdsecuritysettingignored}
      - {eval_time: 41m, alertname: RusdSecuritySettingIgnored, exp_alerts: []}
      - {eval_time: 14m, alertname: RusdPeerCannotReconnect, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdPeerCannotReconnect
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: peer-cannot-reconnect, severity: critical}
            exp_annotations: {summary: "m depends on a peer link that it could not reopen", runbook: doc/alerts.md#rusdpeercannotreconnect}
      - {eval_time: 41m, alertname: RusdPeerCannotReconnect, exp_alerts: []}
      - {eval_time: 24m, alertname: RusdInitialClusterStale, exp_alerts: []}
      - eval_time: 25m
        alertname: RusdInitialClusterStale
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: initial-cluster-stale, severity: warning}
            exp_annotations: {summary: "m has an outdated --initial-cluster", runbook: doc/alerts.md#rusdinitialclusterstale}
      - {eval_time: 41m, alertname: RusdInitialClusterStale, exp_alerts: []}
      - {eval_time: 24m, alertname: RusdMemberCondition, exp_alerts: []}
      - eval_time: 25m
        alertname: RusdMemberCondition
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: peer-refused, severity: warning}
            exp_annotations: {summary: "m has had a condition for 15 minutes: peer-refused", runbook: doc/alerts.md#rusdmembercondition}
          - exp_labels: {job: kv, instance: m, condition: awaiting-snapshot, severity: warning}
            exp_annotations: {summary: "m has had a condition for 15 minutes: awaiting-snapshot", runbook: doc/alerts.md#rusdmembercondition}
      - {eval_time: 41m, alertname: RusdMemberCondition, exp_alerts: []}

  # The certificate is due at 10m and renewed at 41m.  The CA is not due, although it expires within a day.
  - interval: 1m
    input_series:
      - {series: 'rusd_tls_expiry_timestamp_seconds{job="kv", instance="m", flag="cert-file"}', values: '1800x40 90000x20'}
      - {series: 'rusd_tls_renewal_due_timestamp_seconds{job="kv", instance="m", flag="cert-file"}', values: '599x40 80000x20'}
      - {series: 'rusd_tls_expiry_timestamp_seconds{job="kv", instance="m", flag="trusted-ca-file"}', values: '8000x60'}
      - {series: 'rusd_tls_renewal_due_timestamp_seconds{job="kv", instance="m", flag="trusted-ca-file"}', values: '7200x60'}
    alert_rule_test:
      - {eval_time: 14m, alertname: RusdCertificateExpiring, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdCertificateExpiring
        exp_alerts: &expiring
          - exp_labels: {job: kv, instance: m, flag: cert-file, severity: warning}
            exp_annotations: {summary: "A certificate in --cert-file of m expires at 1970-01-01 00:30:00 +0000 UTC", runbook: doc/alerts.md#rusdcertificateexpiring}
      - {eval_time: 40m, alertname: RusdCertificateExpiring, exp_alerts: *expiring}
      - {eval_time: 41m, alertname: RusdCertificateExpiring, exp_alerts: []}

  # A member without --archive-remote exports zeros.
  - interval: 1m
    input_series:
      - {series: 'rusd_archive_rehearsal_failed{job="kv", instance="local"}', values: '0x1600'}
      - {series: 'rusd_archive_rehearsal_timestamp_seconds{job="kv", instance="local"}', values: '0x1600'}
      - {series: 'rusd_archive_current_timestamp_seconds{job="kv", instance="local"}', values: '0x1600'}
      - {series: 'rusd_archive_rehearsal_timestamp_seconds{job="kv", instance="daily"}', values: '1x1439 86400x160'}
      - {series: 'rusd_archive_current_timestamp_seconds{job="kv", instance="daily"}', values: '1+60x1600'}
      - {series: 'rusd_archive_rehearsal_failed{job="kv", instance="failed"}', values: '0x9 1x10 0x10'}
      - {series: 'rusd_archive_current_timestamp_seconds{job="kv", instance="stale"}', values: '1x70 4260+60x10'}
      - {series: 'rusd_archive_rehearsal_timestamp_seconds{job="kv", instance="never"}', values: '1x1600'}
    alert_rule_test:
      - {eval_time: 14m, alertname: RusdBackupUnproven, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdBackupUnproven
        exp_alerts:
          - exp_labels: {job: kv, instance: failed, severity: warning}
            exp_annotations: {summary: "The archive of failed is stale, or has no recent successful rehearsal", runbook: doc/alerts.md#rusdbackupunproven}
      - {eval_time: 65m, alertname: RusdBackupUnproven, exp_alerts: []}
      - eval_time: 66m
        alertname: RusdBackupUnproven
        exp_alerts:
          - exp_labels: {job: kv, instance: stale, severity: warning}
            exp_annotations: {summary: "The archive of stale is stale, or has no recent successful rehearsal", runbook: doc/alerts.md#rusdbackupunproven}
      - {eval_time: 26h5m, alertname: RusdBackupUnproven, exp_alerts: []}
      - eval_time: 26h6m
        alertname: RusdBackupUnproven
        exp_alerts:
          - exp_labels: {job: kv, instance: never, severity: warning}
            exp_annotations: {summary: "The archive of never is stale, or has no recent successful rehearsal", runbook: doc/alerts.md#rusdbackupunproven}

  - interval: 1m
    input_series:
      - {series: 'rusd_restore_timestamp_seconds{job="kv", instance="m", source="s3:b/1", revision="7", reached="noon"}', values: '600x99'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="restored"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="restored-without-witness"}', values: '0x9 1x29 0x60'}
      - {series: 'rusd_condition{job="kv", instance="m", condition="restore-target-unused"}', values: '0x9 1x29 0x60'}
    alert_rule_test:
      - {eval_time: 10m, alertname: RusdRestored, exp_alerts: []}
      - eval_time: 11m
        alertname: RusdRestored
        exp_alerts:
          - exp_labels: {job: kv, instance: m, source: "s3:b/1", revision: "7", reached: noon, severity: warning}
            exp_annotations: {summary: "m was restored from s3:b/1, and lacks any writes after noon", runbook: doc/alerts.md#rusdrestored}
      - {eval_time: 41m, alertname: RusdRestored, exp_alerts: []}
      - {eval_time: 14m, alertname: RusdRestoreIncomplete, exp_alerts: []}
      - eval_time: 15m
        alertname: RusdRestoreIncomplete
        exp_alerts:
          - exp_labels: {job: kv, instance: m, condition: restored-without-witness, severity: warning}
            exp_annotations: {summary: "m reports restored-without-witness", runbook: doc/alerts.md#rusdrestoreincomplete}
          - exp_labels: {job: kv, instance: m, condition: restore-target-unused, severity: warning}
            exp_annotations: {summary: "m reports restore-target-unused", runbook: doc/alerts.md#rusdrestoreincomplete}
      - {eval_time: 30m, alertname: RusdMemberCondition, exp_alerts: []}

  - interval: 1m
    input_series:
      # A gRPC client retries at least every 144 s.  It is restarted after half an hour.
      - {series: 'rusd_tls_handshakes_total{job="kv", instance="distrusted", result="refused"}', values: '0x9 1 1 1 2 2 2 3 3 3 4 4 4 5 5 5 6 6 6 7 7 7 8 8 8 9 9 9 10x30'}
      # Scans of a few minutes, repeated later.
      - {series: 'rusd_tls_handshakes_total{job="kv", instance="scanned", result="refused"}', values: '0x9 500+500x7 4000x9 4500+500x7 8000x30'}
      - {series: 'rusd_tls_handshakes_total{job="kv", instance="busy", result="full"}', values: '0+100x70'}
    alert_rule_test:
      - {eval_time: 24m, alertname: RusdTlsHandshakesFail, exp_alerts: []}
      - eval_time: 25m
        alertname: RusdTlsHandshakesFail
        exp_alerts: &failing
          - exp_labels: {job: kv, instance: distrusted, result: refused, severity: warning}
            exp_annotations: {summary: "TLS handshakes with distrusted keep failing", runbook: doc/alerts.md#rusdtlshandshakesfail}
      - {eval_time: 38m, alertname: RusdTlsHandshakesFail, exp_alerts: *failing}
      - {eval_time: 45m, alertname: RusdTlsHandshakesFail, exp_alerts: []}
