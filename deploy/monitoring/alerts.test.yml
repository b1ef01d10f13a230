# Run with `promtool test rules alerts.test.yml`.
#
# Each test has series that make its alert fire, and series just short of that. No alert may fire before its `for`
# has passed, and afterwards only the expected one.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: QuorateMemberDown
    interval: 1m
    input_series:
      - series: 'up{job="quorate", instance="a"}'
        values: 0x90
      - series: 'up{job="quorate", instance="b"}'
        values: 1x90
      - series: 'up{job="another", instance="c"}'
        values: 0x90
    alert_rule_test:
      - { alertname: QuorateMemberDown, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateMemberDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "Prometheus cannot scrape a."
              runbook: docs/operations/runbook.md#quoratememberdown

  - name: QuorateNoLeader
    interval: 1m
    input_series:
      - series: 'quorate_raft_has_leader{job="quorate", instance="a"}'
        values: 0x90
      - series: 'quorate_raft_has_leader{job="quorate", instance="b"}'
        values: 1x90
    alert_rule_test:
      - { alertname: QuorateNoLeader, eval_time: 0m, exp_alerts: [] }
      - alertname: QuorateNoLeader
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "a has no leader, and cannot serve writes or locks."
              runbook: docs/operations/runbook.md#quoratenoleader

  - name: QuoratePeerUnreachable
    interval: 1m
    input_series:
      - series: 'quorate_peer_up{job="quorate", instance="a", peer="c", peer_id="3"}'
        values: 0x90
      - series: 'quorate_peer_up{job="quorate", instance="b", peer="c", peer_id="3"}'
        values: 0x90
      - series: 'quorate_peer_up{job="quorate", instance="a", peer="b", peer_id="2"}'
        values: 1x90
    alert_rule_test:
      - { alertname: QuoratePeerUnreachable, eval_time: 2m, exp_alerts: [] }
      - alertname: QuoratePeerUnreachable
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", peer: "c", peer_id: "3" }
            exp_annotations:
              summary: "2 of the other members cannot reach c (3)."
              runbook: docs/operations/runbook.md#quoratepeerunreachable

  - name: QuorateFrequentLeaderChanges
    interval: 1m
    input_series:
      - series: 'quorate_raft_leader_changes_total{job="quorate", instance="a"}'
        values: 0+2x90
      - series: 'quorate_raft_leader_changes_total{job="rolling-restart", instance="b"}'
        values: 1 2 3 4+0x90
    alert_rule_test:
      - { alertname: QuorateFrequentLeaderChanges, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateFrequentLeaderChanges
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate" }
            exp_annotations:
              summary: "The leader of quorate changed more than 5 times in 15 minutes."
              runbook: docs/operations/runbook.md#quoratefrequentleaderchanges

  - name: QuorateMemberLagging
    interval: 1m
    input_series:
      - series: 'quorate_raft_applied_index{job="quorate", instance="a"}'
        values: 0+10x90
      - series: 'quorate_raft_applied_index{job="quorate", instance="b"}'
        values: 0+1000x90
      - series: 'quorate_raft_applied_index{job="quorate", instance="c"}'
        values: 500+1000x90
    alert_rule_test:
      - { alertname: QuorateMemberLagging, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateMemberLagging
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "a applies writes more than 2 minutes late."
              runbook: docs/operations/runbook.md#quoratememberlagging

  - name: QuorateMixedVersions
    interval: 1m
    input_series:
      - series: 'quorate_build_info{job="quorate", instance="a", version="1"}'
        values: 1x90
      - series: 'quorate_build_info{job="quorate", instance="b", version="2"}'
        values: 1x90
      - series: 'quorate_build_info{job="uniform", instance="c", version="1"}'
        values: 1x90
      - series: 'quorate_build_info{job="uniform", instance="d", version="1"}'
        values: 1x90
      - series: 'quorate_build_info{job="uniform", instance="edge", version="2"}'
        values: 1x90
      - series: 'quorate_edge_connected{job="uniform", instance="edge"}'
        values: 1x90
    alert_rule_test:
      - { alertname: QuorateMixedVersions, eval_time: 59m, exp_alerts: [] }
      - alertname: QuorateMixedVersions
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate" }
            exp_annotations:
              summary: "The members of quorate have run different versions for an hour."
              runbook: docs/operations/runbook.md#quoratemixedversions

  - name: QuorateEdgeDisconnected
    interval: 1m
    input_series:
      - series: 'quorate_edge_connected{job="quorate-edge", instance="a"}'
        values: 0x90
      - series: 'quorate_edge_connected{job="quorate-edge", instance="b"}'
        values: 0 0 1x90
    alert_rule_test:
      - { alertname: QuorateEdgeDisconnected, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateEdgeDisconnected
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate-edge", instance: "a" }
            exp_annotations:
              summary: "The edge node a reaches no member, and serves stale instances."
              runbook: docs/operations/runbook.md#quorateedgedisconnected

  - name: QuorateSlowFsync
    interval: 1m
    input_series:
      - series: 'quorate_wal_fsync_duration_seconds_bucket{job="quorate", instance="a", le="0.1"}'
        values: 0+900x90
      - series: 'quorate_wal_fsync_duration_seconds_bucket{job="quorate", instance="a", le="0.25"}'
        values: 0+1000x90
      - series: 'quorate_wal_fsync_duration_seconds_bucket{job="quorate", instance="a", le="+Inf"}'
        values: 0+1000x90
      - series: 'quorate_wal_fsync_duration_seconds_bucket{job="quorate", instance="b", le="0.1"}'
        values: 0+995x90
      - series: 'quorate_wal_fsync_duration_seconds_bucket{job="quorate", instance="b", le="0.25"}'
        values: 0+1000x90
      - series: 'quorate_wal_fsync_duration_seconds_bucket{job="quorate", instance="b", le="+Inf"}'
        values: 0+1000x90
    alert_rule_test:
      - { alertname: QuorateSlowFsync, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateSlowFsync
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "The 99th percentile of fsync on a is above 100 ms."
              runbook: docs/operations/runbook.md#quorateslowfsync

  - name: QuorateSlowCommits
    interval: 1m
    input_series:
      - series: 'quorate_raft_commit_duration_seconds_bucket{job="quorate", instance="a", le="0.5"}'
        values: 0+900x90
      - series: 'quorate_raft_commit_duration_seconds_bucket{job="quorate", instance="a", le="1"}'
        values: 0+1000x90
      - series: 'quorate_raft_commit_duration_seconds_bucket{job="quorate", instance="a", le="+Inf"}'
        values: 0+1000x90
      - series: 'quorate_raft_commit_duration_seconds_bucket{job="fast", instance="b", le="0.5"}'
        values: 0+995x90
      - series: 'quorate_raft_commit_duration_seconds_bucket{job="fast", instance="b", le="1"}'
        values: 0+1000x90
      - series: 'quorate_raft_commit_duration_seconds_bucket{job="fast", instance="b", le="+Inf"}'
        values: 0+1000x90
    alert_rule_test:
      - { alertname: QuorateSlowCommits, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateSlowCommits
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate" }
            exp_annotations:
              summary: "The 99th percentile of commits in quorate is above 500 ms."
              runbook: docs/operations/runbook.md#quorateslowcommits

  - name: QuorateSlowPeer
    interval: 1m
    input_series:
      - series: 'quorate_peer_round_trip_seconds_bucket{job="quorate", instance="a", peer="c", kind="registry", le="0.25"}'
        values: 0+900x90
      - series: 'quorate_peer_round_trip_seconds_bucket{job="quorate", instance="a", peer="c", kind="registry", le="0.5"}'
        values: 0+1000x90
      - series: 'quorate_peer_round_trip_seconds_bucket{job="quorate", instance="a", peer="c", kind="registry", le="+Inf"}'
        values: 0+1000x90
      - series: 'quorate_peer_round_trip_seconds_bucket{job="quorate", instance="b", peer="c", kind="registry", le="0.25"}'
        values: 0+995x90
      - series: 'quorate_peer_round_trip_seconds_bucket{job="quorate", instance="b", peer="c", kind="registry", le="0.5"}'
        values: 0+1000x90
      - series: 'quorate_peer_round_trip_seconds_bucket{job="quorate", instance="b", peer="c", kind="registry", le="+Inf"}'
        values: 0+1000x90
      - series: 'quorate_peer_round_trip_seconds_bucket{job="quorate", instance="b", peer="c", kind="append", le="0.25"}'
        values: 0+100x90
      - series: 'quorate_peer_round_trip_seconds_bucket{job="quorate", instance="b", peer="c", kind="append", le="0.5"}'
        values: 0+1000x90
      - series: 'quorate_peer_round_trip_seconds_bucket{job="quorate", instance="b", peer="c", kind="append", le="+Inf"}'
        values: 0+1000x90
    alert_rule_test:
      - { alertname: QuorateSlowPeer, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateSlowPeer
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a", peer: "c" }
            exp_annotations:
              summary: "The 99th percentile of round trips from a to c is above 250 ms."
              runbook: docs/operations/runbook.md#quorateslowpeer

  - name: QuorateSlowRequests
    interval: 1m
    input_series:
      - series: 'quorate_request_duration_seconds_bucket{job="quorate", instance="a", method="etcdserverpb.KV/Put", le="1"}'
        values: 0+900x90
      - series: 'quorate_request_duration_seconds_bucket{job="quorate", instance="a", method="etcdserverpb.KV/Put", le="2.5"}'
        values: 0+1000x90
      - series: 'quorate_request_duration_seconds_bucket{job="quorate", instance="a", method="etcdserverpb.KV/Put", le="+Inf"}'
        values: 0+1000x90
      - series: 'quorate_request_duration_seconds_bucket{job="quorate", instance="b", method="etcdserverpb.KV/Put", le="1"}'
        values: 0+995x90
      - series: 'quorate_request_duration_seconds_bucket{job="quorate", instance="b", method="etcdserverpb.KV/Put", le="2.5"}'
        values: 0+1000x90
      - series: 'quorate_request_duration_seconds_bucket{job="quorate", instance="b", method="etcdserverpb.KV/Put", le="+Inf"}'
        values: 0+1000x90
      - series: 'quorate_request_duration_seconds_bucket{job="quorate", instance="b", method="v3lockpb.Lock/Lock", le="1"}'
        values: 0+100x90
      - series: 'quorate_request_duration_seconds_bucket{job="quorate", instance="b", method="v3lockpb.Lock/Lock", le="2.5"}'
        values: 0+1000x90
      - series: 'quorate_request_duration_seconds_bucket{job="quorate", instance="b", method="v3lockpb.Lock/Lock", le="+Inf"}'
        values: 0+1000x90
    alert_rule_test:
      - { alertname: QuorateSlowRequests, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateSlowRequests
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a", method: "etcdserverpb.KV/Put" }
            exp_annotations:
              summary: "The 99th percentile of etcdserverpb.KV/Put on a is above 1 s."
              runbook: docs/operations/runbook.md#quorateslowrequests

  - name: QuorateRequestsFailing
    interval: 1m
    input_series:
      - series: 'quorate_request_duration_seconds_count{job="quorate", instance="a", method="etcdserverpb.KV/Put", code="OK"}'
        values: 0+900x90
      - series: 'quorate_request_duration_seconds_count{job="quorate", instance="b", method="etcdserverpb.KV/Put", code="OK"}'
        values: 0+990x90
      - series: 'quorate_request_duration_seconds_count{job="quorate", instance="a", method="etcdserverpb.KV/Put", code="Unavailable"}'
        values: 0+100x90
      - series: 'quorate_request_duration_seconds_count{job="quorate", instance="b", method="etcdserverpb.KV/Put", code="Unavailable"}'
        values: 0+10x90
      - series: 'quorate_request_duration_seconds_count{job="quorate", instance="b", method="etcdserverpb.KV/Put", code="InvalidArgument"}'
        values: 0+500x90
      - series: 'quorate_request_duration_seconds_count{job="quorate", instance="b", method="v3lockpb.Lock/Lock", code="DeadlineExceeded"}'
        values: 0+500x90
      - series: 'quorate_request_duration_seconds_count{job="quorate", instance="b", method="GET /readyz", code="503"}'
        values: 0+500x90
      - series: 'quorate_request_duration_seconds_count{job="quorate", instance="a", method="quorate.v1.Edges/DescribeCluster", code="OK"}'
        values: 0+60000x90
    alert_rule_test:
      - { alertname: QuorateRequestsFailing, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateRequestsFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "More than 5% of the requests to a fail."
              runbook: docs/operations/runbook.md#quoraterequestsfailing

  - name: QuorateNoSpace
    interval: 1m
    input_series:
      - series: 'quorate_store_alarms{job="quorate", instance="a", alarm="NOSPACE"}'
        values: 1x90
      - series: 'quorate_store_alarms{job="quorate", instance="b", alarm="NOSPACE"}'
        values: 1x90
      - series: 'quorate_store_alarms{job="healthy", instance="c", alarm="NOSPACE"}'
        values: 0x90
    alert_rule_test:
      - { alertname: QuorateNoSpace, eval_time: 0m, exp_alerts: [] }
      - alertname: QuorateNoSpace
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, job: "quorate" }
            exp_annotations:
              summary: "quorate rejects writes because of the NOSPACE alarm."
              runbook: docs/operations/runbook.md#quoratenospace

  - name: QuorateCorruption
    interval: 1m
    input_series:
      - series: 'quorate_store_alarms{job="quorate", instance="a", alarm="CORRUPT"}'
        values: 1x90
      - series: 'quorate_store_alarms{job="quorate", instance="b", alarm="CORRUPT"}'
        values: 1x90
      - series: 'quorate_store_alarms{job="full", instance="c", alarm="CORRUPT"}'
        values: 0x90
      - series: 'quorate_store_alarms{job="full", instance="c", alarm="NOSPACE"}'
        values: 1x90
    alert_rule_test:
      - { alertname: QuorateCorruption, eval_time: 0m, exp_alerts: [] }
      - alertname: QuorateCorruption
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, job: "quorate" }
            exp_annotations:
              summary: "The data of a member of quorate differs from the others'."
              runbook: docs/operations/runbook.md#quoratecorruption

  - name: QuorateQuotaNearlyFull
    interval: 1m
    input_series:
      - series: 'quorate_store_quota_warning{job="quorate", instance="a"}'
        values: 1x90
      - series: 'quorate_store_quota_warning{job="quorate", instance="b"}'
        values: 0x90
    alert_rule_test:
      - { alertname: QuorateQuotaNearlyFull, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateQuotaNearlyFull
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "a uses 75% or more of its quota."
              runbook: docs/operations/runbook.md#quoratequotanearlyfull

  - name: QuorateDiskNearlyFull
    interval: 1m
    input_series:
      - series: 'quorate_store_disk_free_bytes{job="quorate", instance="a"}'
        values: 1000000000x90
      - series: 'quorate_store_disk_free_bytes{job="quorate", instance="b"}'
        values: 1100000000x90
    alert_rule_test:
      - { alertname: QuorateDiskNearlyFull, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateDiskNearlyFull
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "The data volume of a has less than 1 GiB free."
              runbook: docs/operations/runbook.md#quoratedisknearlyfull

  - name: QuorateConnectionsNearLimit
    interval: 1m
    input_series:
      - series: 'quorate_client_open_connections{job="quorate", instance="a"}'
        values: 81x90
      - series: 'quorate_client_open_connections{job="quorate", instance="b"}'
        values: 80x90
      - series: 'quorate_client_max_connections{job="quorate", instance="a"}'
        values: 100x90
      - series: 'quorate_client_max_connections{job="quorate", instance="b"}'
        values: 100x90
    alert_rule_test:
      - { alertname: QuorateConnectionsNearLimit, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateConnectionsNearLimit
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "a uses more than 80% of its client connections."
              runbook: docs/operations/runbook.md#quorateconnectionsnearlimit

  - name: QuorateProcessStalls
    interval: 1m
    input_series:
      - series: 'quorate_registry_stalls_total{job="quorate", instance="a"}'
        values: 0+2x90
      - series: 'quorate_registry_stalls_total{job="quorate", instance="b"}'
        values: 0 1+0x90
    alert_rule_test:
      - { alertname: QuorateProcessStalls, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateProcessStalls
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "a stalled more than 3 times in 15 minutes."
              runbook: docs/operations/runbook.md#quorateprocessstalls

  # Time starts at 0, so the first certificate has 7 days left after 10 minutes.
  - name: QuorateCertificateExpiring
    interval: 1m
    input_series:
      - series: 'quorate_tls_certificate_expiry_timestamp_seconds{job="quorate", instance="a", certificate="peer"}'
        values: 605400x90
      - series: 'quorate_tls_certificate_expiry_timestamp_seconds{job="quorate", instance="b", certificate="peer"}'
        values: 605400x12 2592000x90
      - series: 'quorate_tls_certificate_expiry_timestamp_seconds{job="edge", instance="c", certificate="client"}'
        values: 4200x90
      - series: 'quorate_tls_certificate_expiry_timestamp_seconds{job="edge", instance="d", certificate="client"}'
        values: 86400x90
      - series: 'quorate_edge_connected{job="edge", instance="c"}'
        values: 1x90
      - series: 'quorate_edge_connected{job="edge", instance="d"}'
        values: 1x90
    alert_rule_test:
      - { alertname: QuorateCertificateExpiring, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateCertificateExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a", certificate: "peer" }
            exp_annotations:
              summary: "The peer certificate of a has less than 7 days left."
              runbook: docs/operations/runbook.md#quoratecertificateexpiring
          - exp_labels: { severity: warning, job: "edge", instance: "c", certificate: "client" }
            exp_annotations:
              summary: "The client certificate of c has less than 7 days left."
              runbook: docs/operations/runbook.md#quoratecertificateexpiring

  - name: QuorateCertificateReloadFailing
    interval: 1m
    input_series:
      - series: 'quorate_tls_reload_failing{job="quorate", instance="a", certificate="client"}'
        values: 1x90
      - series: 'quorate_tls_reload_failing{job="quorate", instance="b", certificate="client"}'
        values: 1 1 0x90
    alert_rule_test:
      - { alertname: QuorateCertificateReloadFailing, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateCertificateReloadFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a", certificate: "client" }
            exp_annotations:
              summary: "a cannot load the changed files of its client certificate."
              runbook: docs/operations/runbook.md#quoratecertificatereloadfailing

  - name: QuorateSlowPush
    interval: 1m
    input_series:
      - series: 'quorate_registry_push_delay_seconds_bucket{job="quorate", instance="a", le="2.5"}'
        values: 0+900x90
      - series: 'quorate_registry_push_delay_seconds_bucket{job="quorate", instance="a", le="5"}'
        values: 0+1000x90
      - series: 'quorate_registry_push_delay_seconds_bucket{job="quorate", instance="a", le="+Inf"}'
        values: 0+1000x90
      - series: 'quorate_registry_push_delay_seconds_bucket{job="quorate", instance="b", le="2.5"}'
        values: 0+995x90
      - series: 'quorate_registry_push_delay_seconds_bucket{job="quorate", instance="b", le="5"}'
        values: 0+1000x90
      - series: 'quorate_registry_push_delay_seconds_bucket{job="quorate", instance="b", le="+Inf"}'
        values: 0+1000x90
    alert_rule_test:
      - { alertname: QuorateSlowPush, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateSlowPush
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", instance: "a" }
            exp_annotations:
              summary: "The 99th percentile of the push delay on a is above 2.5 s."
              runbook: docs/operations/runbook.md#quorateslowpush

  - name: QuorateEvictionBudgetExhausted
    interval: 1m
    input_series:
      - series: 'quorate_registry_suspects{job="quorate", instance="a"}'
        values: 7x90
      - series: 'quorate_registry_suspects{job="recovered", instance="b"}'
        values: 7 7 0x90
    alert_rule_test:
      - { alertname: QuorateEvictionBudgetExhausted, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateEvictionBudgetExhausted
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate" }
            exp_annotations:
              summary: "quorate still lists instances that miss their heartbeats."
              runbook: docs/operations/runbook.md#quorateevictionbudgetexhausted

  - name: QuorateSlotsUnsettled
    interval: 1m
    input_series:
      - series: 'quorate_registry_slots_unsettled{job="quorate", instance="a"}'
        values: 40x90
      - series: 'quorate_registry_slots_unsettled{job="rebalanced", instance="b"}'
        values: 40 20 0x90
    alert_rule_test:
      - { alertname: QuorateSlotsUnsettled, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateSlotsUnsettled
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate" }
            exp_annotations:
              summary: "Slot moves in quorate have not finished in 15 minutes."
              runbook: docs/operations/runbook.md#quorateslotsunsettled

  - name: QuorateStandbyLagging
    interval: 1m
    input_series:
      - series: 'quorate_standby_lag_seconds{job="quorate", instance="a"}'
        values: 61+60x90
      - series: 'quorate_standby_lag_seconds{job="current", instance="b"}'
        values: 60x90
      - series: 'quorate_standby_lag_seconds{job="current", instance="c"}'
        values: 61+60x90
    alert_rule_test:
      - { alertname: QuorateStandbyLagging, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateStandbyLagging
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate" }
            exp_annotations:
              summary: "The standby quorate is more than a minute behind its source."
              runbook: docs/operations/runbook.md#quoratestandbylagging

  - name: QuorateLinkDown
    interval: 1m
    input_series:
      - series: 'quorate_registry_link_up{job="quorate", instance="a", home_region="eu"}'
        values: 0x90
      - series: 'quorate_registry_link_up{job="quorate", instance="b", home_region="eu"}'
        values: 1x90
      - series: 'quorate_registry_link_up{job="quorate", instance="a", home_region="ap"}'
        values: 0 1x90
    alert_rule_test:
      - { alertname: QuorateLinkDown, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateLinkDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", home_region: "eu" }
            exp_annotations:
              summary: "The link from eu to quorate is down."
              runbook: docs/operations/runbook.md#quoratelinkdown

  - name: QuorateLinkLagging
    interval: 1m
    input_series:
      - series: 'quorate_registry_link_lag_seconds{job="quorate", instance="a", home_region="eu"}'
        values: 6x90
      - series: 'quorate_registry_link_up{job="quorate", instance="a", home_region="eu"}'
        values: 1x90
      - series: 'quorate_registry_link_lag_seconds{job="quorate", instance="a", home_region="ap"}'
        values: 60+60x90
      - series: 'quorate_registry_link_up{job="quorate", instance="a", home_region="ap"}'
        values: 0x90
    alert_rule_test:
      - { alertname: QuorateLinkLagging, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateLinkLagging
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", home_region: "eu" }
            exp_annotations:
              summary: "The link from eu to quorate is more than 5 s behind."
              runbook: docs/operations/runbook.md#quoratelinklagging

  - name: QuorateRegionDrained
    interval: 1m
    input_series:
      - series: 'quorate_registry_region_drained_ratio{job="quorate", instance="a"}'
        values: 0.3x90
      - series: 'quorate_registry_region_drained_ratio{job="restored", instance="b"}'
        values: 1x30 0x60
    alert_rule_test:
      - { alertname: QuorateRegionDrained, eval_time: 59m, exp_alerts: [] }
      - alertname: QuorateRegionDrained
        eval_time: 70m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate" }
            exp_annotations:
              summary: "The region of quorate has been drained for an hour."
              runbook: docs/operations/runbook.md#quorateregiondrained

  - name: QuorateJobProblem
    interval: 1m
    input_series:
      - series: 'quorate_job_problems{job="quorate", instance="a", recipe="queue", name="mails", problem="dead_letters"}'
        values: 1x90
      - series: 'quorate_job_problems{job="quorate", instance="a", recipe="schedule", name="deployed", problem="no_replica"}'
        values: 1x2 stale
      - series: 'quorate_job_problems{job="quorate", instance="a", recipe="partitions", name="logs", problem="no_worker"}'
        values: 1x90
      - series: 'quorate_job_problems{job="secured", instance="c", recipe="schedule", problem="run_failed"}'
        values: 2x90
    alert_rule_test:
      - { alertname: QuorateJobProblem, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateJobProblem
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", recipe: "queue", name: "mails", problem: "dead_letters" }
            exp_annotations:
              summary: "mails (queue) in quorate has had the problem dead_letters for 5 minutes."
              runbook: docs/operations/runbook.md#quoratejobproblem
          - exp_labels: { severity: warning, job: "secured", recipe: "schedule", problem: "run_failed" }
            exp_annotations:
              summary: "A job (schedule) in secured has had the problem run_failed for 5 minutes."
              runbook: docs/operations/runbook.md#quoratejobproblem

  - name: QuoratePartitionsUnowned
    interval: 1m
    input_series:
      # The leader changes after 3 minutes.
      - series: 'quorate_partition_group_unowned_partitions{job="quorate", instance="a", partition_group="logs"}'
        values: 4x2 stale
      - series: 'quorate_partition_group_unowned_partitions{job="quorate", instance="b", partition_group="logs"}'
        values: _x3 4x90
      - series: 'quorate_partition_group_unowned_partitions{job="quorate", instance="b", partition_group="restarted"}'
        values: 0x2 8 8 0 8 8 0x80
      - series: 'quorate_partition_group_unowned_partitions{job="secured", instance="c"}'
        values: 1x90
    alert_rule_test:
      - { alertname: QuoratePartitionsUnowned, eval_time: 4m, exp_alerts: [] }
      - alertname: QuoratePartitionsUnowned
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", partition_group: "logs" }
            exp_annotations:
              summary: "Partitions of logs in quorate have had no owner for 5 minutes."
              runbook: docs/operations/runbook.md#quoratepartitionsunowned
          - exp_labels: { severity: warning, job: "secured" }
            exp_annotations:
              summary: "Partitions of a group in secured have had no owner for 5 minutes."
              runbook: docs/operations/runbook.md#quoratepartitionsunowned

  - name: QuorateSlowHandovers
    interval: 1m
    input_series:
      - series: 'quorate_partition_group_slow_handovers{job="quorate", instance="a", partition_group="logs"}'
        values: 2 0 0 1 0 0 0 3 0 0 1 0x60
      - series: 'quorate_partition_group_slow_handovers{job="quorate", instance="a", partition_group="once"}'
        values: 0 0 5 5 0x60
    alert_rule_test:
      - { alertname: QuorateSlowHandovers, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateSlowHandovers
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: "quorate", partition_group: "logs" }
            exp_annotations:
              summary: "Handovers of logs in quorate keep taking more than 5 s."
              runbook: docs/operations/runbook.md#quorateslowhandovers
      - { alertname: QuorateSlowHandovers, eval_time: 20m, exp_alerts: [] }
