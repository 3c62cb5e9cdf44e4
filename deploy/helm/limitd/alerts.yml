# Prometheus alert rules. Each cluster needs its own scrape job, with "limitd" in its name.
# Shards can share a job if it gives their targets the label "shard"; see docs/monitoring.md.
# Proxies need another job, with "limitd-proxy" in its name.
# Runbook links are relative to the source tree, or to /usr/share/doc/limitd.
groups:
  - name: limitd
    rules:
      - alert: LimitdNodeDown
        expr: up{job=~".*limitd.*",job!~".*limitd-proxy.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape the node.
          runbook_url: docs/troubleshooting.md#a-node-is-down
      - alert: LimitdMemberUnreachable
        expr: limitd_raft_unreachable_members > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The leader cannot reach every member.
          runbook_url: docs/troubleshooting.md#a-node-is-down
      - alert: LimitdTooFewVoters
        expr: limitd_raft_missing_voters > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster has fewer voters than it should keep, so one more failure can lose data.
          runbook_url: docs/troubleshooting.md#a-node-is-down
      - alert: LimitdCriticalZone
        expr: max by (namespace, job, shard) (limitd_raft_critical_zone) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The failure of one zone would take the quorum with it.
          runbook_url: docs/troubleshooting.md#one-zone-has-too-many-voters
      - alert: LimitdShardBlocked
        expr: max by (namespace, job, shard) (limitd_shard_blocked) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A shard waits for limitd shard split or repair. Run limitd shard list.
          runbook_url: docs/troubleshooting.md#a-shard-is-blocked
      - alert: LimitdUnavailable
        expr: max by (namespace, job, shard) (limitd_ready or up{job=~".*limitd.*",job!~".*limitd-proxy.*"} * 0) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node of the cluster is ready.
          runbook_url: docs/troubleshooting.md#clients-get-clusterdown
      - alert: LimitdConflictingHistories
        expr: limitd_conflicting_nodes > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Nodes with another history of the cluster are running, so limits may be exceeded.
          runbook_url: docs/troubleshooting.md#two-clusters-serve
      # It compares all nodes of the last day, because their replacements may come late and have other labels.
      - alert: LimitdClusterIDChanged
        expr: count by (namespace, job, shard) (count by (namespace, job, shard, cluster_id) (last_over_time(limitd_cluster_info[1d]))) > 1
        labels: {severity: critical}
        annotations:
          summary: The nodes have had more than one cluster ID within a day, so data was lost or two clusters serve.
          runbook_url: docs/troubleshooting.md#the-cluster-id-has-changed
      - alert: LimitdNotReady
        expr: limitd_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The node cannot get calls admitted.
          runbook_url: docs/troubleshooting.md#a-node-is-not-ready
      - alert: LimitdFrequentElections
        expr: changes(limitd_raft_term[15m]) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The Raft term changed more than 5 times in 15 minutes.
          runbook_url: docs/troubleshooting.md#the-leader-changes-often
      - alert: LimitdCallsFailing
        expr: >-
          sum without (code) (rate(limitd_errors_total{code=~"BUSY|TRYAGAIN|INDOUBT|CLUSTERDOWN"}[2m]))
          > 0.01 * sum without (result) (rate(limitd_decisions_total[2m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: More than 1% of calls get no decision.
          runbook_url: docs/troubleshooting.md#calls-are-slow-or-fail
      - alert: LimitdSlowRequests
        expr: >-
          histogram_quantile(0.99, sum without (command)
          (rate(limitd_request_duration_seconds_bucket{command=~"cl.throttle|rl.take|rl.takeall|rl.check|http.take|http.check|http.auth|grpc.ratelimit|eval.*|exec|incr.*"}[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The 99th percentile of decision latency is above 250 ms.
          runbook_url: docs/troubleshooting.md#calls-are-slow-or-fail
      - alert: LimitdSlowDisk
        expr: histogram_quantile(0.99, rate(limitd_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The 99th percentile of log writes is above 100 ms.
          runbook_url: docs/troubleshooting.md#the-disk-is-slow
      - alert: LimitdDiskLow
        expr: limitd_disk_low == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Free disk space is below limits.min_free_disk.
          runbook_url: docs/troubleshooting.md#clients-get-oom
      - alert: LimitdMemoryHigh
        expr: limitd_memory_used_bytes / (limitd_memory_limit_bytes > 0) > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The table uses more than 85% of limits.max_memory.
          runbook_url: docs/troubleshooting.md#clients-get-oom
      - alert: LimitdMemoryReserveInUse
        expr: limitd_memory_used_bytes > (limitd_memory_limit_bytes > 0) - limitd_memory_reserve_bytes * 1.01
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Only policy checks and administration can still store new records.
          runbook_url: docs/troubleshooting.md#clients-get-oom
      - alert: LimitdRefusingWrites
        expr: sum without (code) (rate(limitd_errors_total{code="OOM"}[2m])) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: Clients get OOM errors.
          runbook_url: docs/troubleshooting.md#clients-get-oom
      - alert: LimitdSnapshotFailing
        expr: limitd_snapshot_failed == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node cannot write snapshots.
          runbook_url: docs/troubleshooting.md#snapshots-fail
      - alert: LimitdBackupOld
        expr: time() - max by (namespace, job, shard) (limitd_backup_timestamp_seconds > 0) > 3 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The newest confirmed backup is more than 3 hours old.
          runbook_url: docs/troubleshooting.md#backups-are-old-or-missing
      - alert: LimitdBackupMissing
        expr: max by (namespace, job, shard) (limitd_backup_timestamp_seconds) == 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: No backup of the cluster has ever been confirmed.
          runbook_url: docs/troubleshooting.md#backups-are-old-or-missing
      - alert: LimitdClockDrift
        expr: abs(limitd_clock_drift_seconds) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The date of the cluster is more than 5 s off.
          runbook_url: docs/troubleshooting.md#daily-quotas-reset-at-the-wrong-time
      - alert: LimitdCertificateExpiring
        expr: limitd_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A certificate expires within 14 days.
          runbook_url: docs/troubleshooting.md#a-certificate-expires
      - alert: LimitdConnectionsRejected
        expr: rate(limitd_connections_rejected_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The node refuses client connections.
          runbook_url: docs/troubleshooting.md#connections-are-refused
      - alert: LimitdHighDenialShare
        expr: >-
          sum by (namespace, job, shard, policy) (rate(limitd_policy_checks_total{result="denied"}[5m]))
          / sum by (namespace, job, shard, policy) (rate(limitd_policy_checks_total{result=~"allowed|denied"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The policy denies more than 5% of the calls that it counts.
          runbook_url: docs/troubleshooting.md#a-policy-denies-many-calls
      - alert: LimitdBudgetLow
        expr: min by (namespace, job, shard, budget, limit) (limitd_budget_remaining / limitd_budget_capacity) < 0.1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Less than 10% of the budget is left.
          runbook_url: docs/troubleshooting.md#a-budget-runs-out
      - alert: LimitdPolicyErrors
        expr: >-
          sum by (namespace, job, shard, policy)
          (rate(limitd_policy_checks_total{result="error"}[1m]) or rate(limitd_policy_degraded_total[1m])) > 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: Checks fail, or are decided without the cluster.
          runbook_url: docs/troubleshooting.md#policy-checks-fail-or-are-degraded
      - alert: LimitdAsyncCallsWait
        expr: >-
          sum by (namespace, job, shard) (rate(limitd_async_waited_calls_total{cause=~"lag|lease"}[5m]))
          > 0.01 * sum by (namespace, job, shard) (rate(limitd_async_calls_total[5m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Slow commits make more than 1% of the asynchronous calls wait.
          runbook_url: docs/troubleshooting.md#asynchronous-calls-wait
      - alert: LimitdWebhookBehind
        expr: max by (namespace, job, shard, webhook) (limitd_webhook_lag_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: An event has waited for more than 5 minutes to be delivered.
          runbook_url: docs/troubleshooting.md#a-webhook-is-behind
      - alert: LimitdWebhookMissedEvents
        expr: sum by (namespace, job, shard, webhook) (increase(limitd_webhook_missed_events_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: The feed dropped events before they were delivered.
          runbook_url: docs/troubleshooting.md#a-webhook-missed-events
      - alert: LimitdWebhooksDiffer
        expr: min by (namespace, job, shard) (limitd_webhook_config_hash) != max by (namespace, job, shard) (limitd_webhook_config_hash)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The nodes have different webhooks, so a failover would change what is delivered.
          runbook_url: docs/troubleshooting.md#nodes-have-different-webhooks
      - alert: LimitdUnitsUnrecorded
        expr: sum by (namespace, job, shard) (increase(limitd_unrecorded_units_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Admitted units are missing from the totals, because the leader had no room for them or on_error admitted them.
          runbook_url: docs/troubleshooting.md#units-are-missing-from-totals
      - alert: LimitdRegionalUnconfirmed
        expr: limitd_regional_unconfirmed_age_seconds > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A regional node cannot get its admissions recorded.
          runbook_url: docs/troubleshooting.md#regional-admissions-are-unconfirmed
      - alert: LimitdProxyCallsFailing
        expr: >-
          sum without (charged) (rate(limitd_proxy_failed_commands_total[2m])) + rate(limitd_proxy_timeouts_total[2m])
          > 0.01 * rate(limitd_proxy_batches_total[2m])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: More than 1% of the proxy's requests get no decision from a leader.
          runbook_url: docs/troubleshooting.md#calls-through-a-proxy-fail
      - alert: LimitdProxyClientsRefused
        expr: rate(limitd_proxy_refused_clients_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The proxy refuses client connections.
          runbook_url: docs/troubleshooting.md#connections-are-refused
      # Open connections hide a bad certificate until the nodes restart.
      - alert: LimitdProxyCannotResend
        expr: limitd_proxy_can_resend == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The proxy cannot hide the failure of a node from its clients.
          runbook_url: docs/troubleshooting.md#a-proxy-cannot-resend
      # Short waits are normal in a burst, so this counts their time and not their number.
      - alert: LimitdProxyPoolWaits
        expr: rate(limitd_proxy_pool_wait_seconds_total[2m]) / (rate(limitd_proxy_batches_total[2m]) > 0) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The proxy's average request waits more than 10 ms for a connection to a node.
          runbook_url: docs/troubleshooting.md#a-proxy-waits-for-connections
      - alert: LimitdProxySeveralClusters
        expr: limitd_proxy_clusters > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The proxy's addresses lead to more than one cluster, so calls may go to the wrong one.
          runbook_url: docs/troubleshooting.md#a-proxy-sees-several-clusters
      # Applications export the limitd_sdk_ metrics; see docs/applications.md.
      - alert: LimitdSDKFallback
        expr: sum by (namespace, job) (rate(limitd_sdk_calls_total{result="fallback"}[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: An application decides calls without the cluster, so its shared limits are off.
          runbook_url: docs/troubleshooting.md#an-application-falls-back
      - alert: LimitdSDKLostCommits
        expr: sum by (namespace, job) (increase(limitd_sdk_lost_commits_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: An application has done work that was never charged.
          runbook_url: docs/troubleshooting.md#an-application-falls-back
