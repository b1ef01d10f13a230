# Prometheus alert rules for Quorate. docs/operations/runbook.md has an entry for each, and alerts.test.yml a test.
#
# The members of one cluster must share their `job` label, and their `namespace` label if they have one.
groups:
  - name: quorate-cluster
    rules:
      - alert: QuorateMemberDown
        expr: up{job=~".*quorate.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook: docs/operations/runbook.md#quoratememberdown

      - alert: QuorateNoLeader
        expr: quorate_raft_has_leader == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no leader, and cannot serve writes or locks."
          runbook: docs/operations/runbook.md#quoratenoleader

      - alert: QuoratePeerUnreachable
        expr: count by (job, namespace, peer, peer_id) (quorate_peer_up == 0)
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} of the other members cannot reach {{ $labels.peer }} ({{ $labels.peer_id }})."
          runbook: docs/operations/runbook.md#quoratepeerunreachable

      # A rolling restart of three members changes the leader up to three times.
      - alert: QuorateFrequentLeaderChanges
        expr: max by (job, namespace) (increase(quorate_raft_leader_changes_total[15m])) > 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The leader of {{ $labels.job }} changed more than 5 times in 15 minutes."
          runbook: docs/operations/runbook.md#quoratefrequentleaderchanges

      # Members are scraped at different moments, so their current indexes cannot be compared.
      - alert: QuorateMemberLagging
        expr: |
          quorate_raft_applied_index
            < on (job, namespace) group_left ()
          max by (job, namespace) (quorate_raft_applied_index offset 2m)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} applies writes more than 2 minutes late."
          runbook: docs/operations/runbook.md#quoratememberlagging

      - alert: QuorateMixedVersions
        expr: |
          count by (job, namespace) (count by (job, namespace, version) (
            quorate_build_info unless on (job, namespace, instance) quorate_edge_connected
          )) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The members of {{ $labels.job }} have run different versions for an hour."
          runbook: docs/operations/runbook.md#quoratemixedversions

      - alert: QuorateEdgeDisconnected
        expr: quorate_edge_connected == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The edge node {{ $labels.instance }} reaches no member, and serves stale instances."
          runbook: docs/operations/runbook.md#quorateedgedisconnected

  - name: quorate-latency
    rules:
      - alert: QuorateSlowFsync
        expr: |
          histogram_quantile(0.99, sum by (job, namespace, instance, le) (
            rate(quorate_wal_fsync_duration_seconds_bucket[5m])
          )) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of fsync on {{ $labels.instance }} is above 100 ms."
          runbook: docs/operations/runbook.md#quorateslowfsync

      - alert: QuorateSlowCommits
        expr: |
          histogram_quantile(0.99, sum by (job, namespace, le) (
            rate(quorate_raft_commit_duration_seconds_bucket[5m])
          )) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of commits in {{ $labels.job }} is above 500 ms."
          runbook: docs/operations/runbook.md#quorateslowcommits

      - alert: QuorateSlowPeer
        expr: |
          histogram_quantile(0.99, sum by (job, namespace, instance, peer, le) (
            rate(quorate_peer_round_trip_seconds_bucket{kind="registry"}[5m])
          )) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of round trips from {{ $labels.instance }} to {{ $labels.peer }} is above 250 ms."
          runbook: docs/operations/runbook.md#quorateslowpeer

      # Locks, campaigns and long polls wait by design.
      - alert: QuorateSlowRequests
        expr: |
          histogram_quantile(0.99, sum by (job, namespace, instance, method, le) (
            rate(quorate_request_duration_seconds_bucket{
              method=~".*KV/(Put|Range|Txn|DeleteRange)|.*/Lease(Grant|Revoke)|.*Registry/.*|(PUT|POST|DELETE) .*"
            }[5m])
          )) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of {{ $labels.method }} on {{ $labels.instance }} is above 1 s."
          runbook: docs/operations/runbook.md#quorateslowrequests

      # Clients' own mistakes, lock timeouts and probes do not count.
      - alert: QuorateRequestsFailing
        expr: |
          sum by (job, namespace, instance) (rate(quorate_request_duration_seconds_count{
            code=~"Unavailable|DeadlineExceeded|ResourceExhausted|Internal|Unknown|DataLoss|429|5..",
            method!~".*/(Lock|Campaign|DescribeCluster)|GET /(health|livez|readyz|metrics).*|other"
          }[5m]))
          /
          sum by (job, namespace, instance) (rate(quorate_request_duration_seconds_count{
            method!~".*/(Lock|Campaign|DescribeCluster)|GET /(health|livez|readyz|metrics).*|other"
          }[5m])) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "More than 5% of the requests to {{ $labels.instance }} fail."
          runbook: docs/operations/runbook.md#quoraterequestsfailing

  - name: quorate-resources
    rules:
      - alert: QuorateNoSpace
        expr: max by (job, namespace) (quorate_store_alarms{alarm="NOSPACE"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} rejects writes because of the NOSPACE alarm."
          runbook: docs/operations/runbook.md#quoratenospace

      - alert: QuorateCorruption
        expr: max by (job, namespace) (quorate_store_alarms{alarm="CORRUPT"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The data of a member of {{ $labels.job }} differs from the others'."
          runbook: docs/operations/runbook.md#quoratecorruption

      - alert: QuorateQuotaNearlyFull
        expr: quorate_store_quota_warning == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses 75% or more of its quota."
          runbook: docs/operations/runbook.md#quoratequotanearlyfull

      - alert: QuorateDiskNearlyFull
        expr: quorate_store_disk_free_bytes < 2^30
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The data volume of {{ $labels.instance }} has less than 1 GiB free."
          runbook: docs/operations/runbook.md#quoratedisknearlyfull

      - alert: QuorateConnectionsNearLimit
        expr: quorate_client_open_connections / quorate_client_max_connections > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its client connections."
          runbook: docs/operations/runbook.md#quorateconnectionsnearlimit

      - alert: QuorateProcessStalls
        expr: increase(quorate_registry_stalls_total[15m]) > 3
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} stalled more than 3 times in 15 minutes."
          runbook: docs/operations/runbook.md#quorateprocessstalls

      # A member with --secure renews its certificate when 30 of its 90 days are left. An edge node's lasts a day.
      - alert: QuorateCertificateExpiring
        expr: |
          (quorate_tls_certificate_expiry_timestamp_seconds - time() < 7 * 86400
            unless on (job, namespace, instance) quorate_edge_connected)
          or quorate_tls_certificate_expiry_timestamp_seconds - time() < 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has less than 7 days left."
          runbook: docs/operations/runbook.md#quoratecertificateexpiring

      - alert: QuorateCertificateReloadFailing
        expr: quorate_tls_reload_failing == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot load the changed files of its {{ $labels.certificate }} certificate."
          runbook: docs/operations/runbook.md#quoratecertificatereloadfailing

  - name: quorate-registry
    rules:
      # Throttling alone delays an update by up to 1 s.
      - alert: QuorateSlowPush
        expr: |
          histogram_quantile(0.99, sum by (job, namespace, instance, le) (
            rate(quorate_registry_push_delay_seconds_bucket[5m])
          )) > 2.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of the push delay on {{ $labels.instance }} is above 2.5 s."
          runbook: docs/operations/runbook.md#quorateslowpush

      - alert: QuorateEvictionBudgetExhausted
        expr: max by (job, namespace) (quorate_registry_suspects) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} still lists instances that miss their heartbeats."
          runbook: docs/operations/runbook.md#quorateevictionbudgetexhausted

      - alert: QuorateSlotsUnsettled
        expr: max by (job, namespace) (quorate_registry_slots_unsettled) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Slot moves in {{ $labels.job }} have not finished in 15 minutes."
          runbook: docs/operations/runbook.md#quorateslotsunsettled

  - name: quorate-standby
    rules:
      # The lag also grows while no mirror runs. A member that is cut off has an old report, hence the minimum.
      - alert: QuorateStandbyLagging
        expr: min by (job, namespace) (quorate_standby_lag_seconds) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The standby {{ $labels.job }} is more than a minute behind its source."
          runbook: docs/operations/runbook.md#quoratestandbylagging

  - name: quorate-regions
    rules:
      - alert: QuorateLinkDown
        expr: min by (job, namespace, home_region) (quorate_registry_link_up) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The link from {{ $labels.home_region }} to {{ $labels.job }} is down."
          runbook: docs/operations/runbook.md#quoratelinkdown

      # The lag of a link that is down also grows, but that has its own alert.
      - alert: QuorateLinkLagging
        expr: |
          max by (job, namespace, home_region) (quorate_registry_link_lag_seconds) > 5
          and min by (job, namespace, home_region) (quorate_registry_link_up) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The link from {{ $labels.home_region }} to {{ $labels.job }} is more than 5 s behind."
          runbook: docs/operations/runbook.md#quoratelinklagging

      - alert: QuorateRegionDrained
        expr: max by (job, namespace) (quorate_registry_region_drained_ratio) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The region of {{ $labels.job }} has been drained for an hour."
          runbook: docs/operations/runbook.md#quorateregiondrained

  # Only the leader has these series. Those without a name are sums of the jobs whose keys Prometheus may not read.
  - name: quorate-jobs
    rules:
      # The next two rules cover the problems that are left out.
      - alert: QuorateJobProblem
        expr: max by (job, namespace, recipe, name, problem) (quorate_job_problems{problem!~"no_worker|slow_handover"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ or $labels.name "A job" }} ({{ $labels.recipe }}) in {{ $labels.job }} has had the problem {{ $labels.problem }} for 5 minutes.'
          runbook: docs/operations/runbook.md#quoratejobproblem

      - alert: QuoratePartitionsUnowned
        expr: max by (job, namespace, partition_group) (quorate_partition_group_unowned_partitions) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Partitions of {{ or $labels.partition_group "a group" }} in {{ $labels.job }} have had no owner for 5 minutes.'
          runbook: docs/operations/runbook.md#quoratepartitionsunowned

      # The handover timeout ends a slow handover, by default after 30 s, so the rule looks for repeated ones.
      - alert: QuorateSlowHandovers
        expr: max by (job, namespace, partition_group) (max_over_time(quorate_partition_group_slow_handovers[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Handovers of {{ or $labels.partition_group "a group" }} in {{ $labels.job }} keep taking more than 5 s.'
          runbook: docs/operations/runbook.md#quorateslowhandovers
