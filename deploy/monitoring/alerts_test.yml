# For `promtool test rules`. Each alert must fire for limitd-bad and not for limitd-good.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="limitd-bad"}', values: 0+0x40}
      - {series: 'up{job="limitd-good"}', values: 1+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdNodeDown",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_raft_unreachable_members{job="limitd-bad"}', values: 1+0x40}
      - {series: 'limitd_raft_unreachable_members{job="limitd-good"}', values: 0+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdMemberUnreachable",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_raft_missing_voters{job="limitd-bad"}', values: 1+0x40}
      - {series: 'limitd_raft_missing_voters{job="limitd-good"}', values: 0+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdTooFewVoters",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_raft_critical_zone{job="limitd-bad"}', values: 1+0x40}
      - {series: 'limitd_raft_critical_zone{job="limitd-good"}', values: 0+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdCriticalZone",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_shard_blocked{job="limitd-bad"}', values: 1+0x40}
      - {series: 'limitd_shard_blocked{job="limitd-good"}', values: 0+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdShardBlocked",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="limitd-bad"}', values: 0+0x40}
      - {series: 'up{job="limitd-good"}', values: 1+0x40}
      - {series: 'limitd_ready{job="limitd-bad"}', values: _x40}
      - {series: 'limitd_ready{job="limitd-good"}', values: 1+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdUnavailable",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_ready{job="limitd-bad"}', values: 0+0x40}
      - {series: 'limitd_ready{job="limitd-good"}', values: 1+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdNotReady",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_raft_term{job="limitd-bad"}', values: 1+1x40}
      - {series: 'limitd_raft_term{job="limitd-good"}', values: 1+0x20 2 3 4+0x18}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdFrequentElections",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_errors_total{code="BUSY",job="limitd-bad"}', values: 0+20x40}
      - {series: 'limitd_errors_total{code="BUSY",job="limitd-good"}', values: 0+5x40}
      - {series: 'limitd_decisions_total{result="allowed",job="limitd-bad"}', values: 0+1000x40}
      - {series: 'limitd_decisions_total{result="allowed",job="limitd-good"}', values: 0+1000x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdCallsFailing",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_request_duration_seconds_bucket{command="rl.take",le="0.131072",job="limitd-bad"}', values: 0+0x40}
      - {series: 'limitd_request_duration_seconds_bucket{command="rl.take",le="0.131072",job="limitd-good"}', values: 0+60x40}
      - {series: 'limitd_request_duration_seconds_bucket{command="rl.take",le="0.524288",job="limitd-bad"}', values: 0+60x40}
      - {series: 'limitd_request_duration_seconds_bucket{command="rl.take",le="0.524288",job="limitd-good"}', values: 0+60x40}
      - {series: 'limitd_request_duration_seconds_bucket{command="rl.take",le="+Inf",job="limitd-bad"}', values: 0+60x40}
      - {series: 'limitd_request_duration_seconds_bucket{command="rl.take",le="+Inf",job="limitd-good"}', values: 0+60x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdSlowRequests",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_fsync_duration_seconds_bucket{le="0.065536",job="limitd-bad"}', values: 0+0x40}
      - {series: 'limitd_fsync_duration_seconds_bucket{le="0.065536",job="limitd-good"}', values: 0+60x40}
      - {series: 'limitd_fsync_duration_seconds_bucket{le="0.131072",job="limitd-bad"}', values: 0+60x40}
      - {series: 'limitd_fsync_duration_seconds_bucket{le="0.131072",job="limitd-good"}', values: 0+60x40}
      - {series: 'limitd_fsync_duration_seconds_bucket{le="+Inf",job="limitd-bad"}', values: 0+60x40}
      - {series: 'limitd_fsync_duration_seconds_bucket{le="+Inf",job="limitd-good"}', values: 0+60x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdSlowDisk",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_disk_low{job="limitd-bad"}', values: 1+0x40}
      - {series: 'limitd_disk_low{job="limitd-good"}', values: 0+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdDiskLow",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_memory_used_bytes{job="limitd-bad"}', values: 86+0x40}
      - {series: 'limitd_memory_used_bytes{job="limitd-good"}', values: 84+0x40}
      - {series: 'limitd_memory_limit_bytes{job="limitd-bad"}', values: 100+0x40}
      - {series: 'limitd_memory_limit_bytes{job="limitd-good"}', values: 100+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdMemoryHigh",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_memory_used_bytes{job="limitd-bad"}', values: 8999+0x40}
      - {series: 'limitd_memory_used_bytes{job="limitd-good"}', values: 8900+0x40}
      - {series: 'limitd_memory_limit_bytes{job="limitd-bad"}', values: 10000+0x40}
      - {series: 'limitd_memory_limit_bytes{job="limitd-good"}', values: 10000+0x40}
      - {series: 'limitd_memory_reserve_bytes{job="limitd-bad"}', values: 1000+0x40}
      - {series: 'limitd_memory_reserve_bytes{job="limitd-good"}', values: 1000+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdMemoryReserveInUse",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_errors_total{code="OOM",job="limitd-bad"}', values: 0+1x40}
      - {series: 'limitd_errors_total{code="OOM",job="limitd-good"}', values: 7+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdRefusingWrites",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_snapshot_failed{job="limitd-bad"}', values: 1+0x40}
      - {series: 'limitd_snapshot_failed{job="limitd-good"}', values: 0+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdSnapshotFailing",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_conflicting_nodes{job="limitd-bad"}', values: 1+0x40}
      - {series: 'limitd_conflicting_nodes{job="limitd-good"}', values: 0+0x29 1 0+0x10}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdConflictingHistories",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_clock_drift_seconds{job="limitd-bad"}', values: -6+0x40}
      - {series: 'limitd_clock_drift_seconds{job="limitd-good"}', values: 4+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdClockDrift",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_certificate_expiry_timestamp_seconds{job="limitd-bad"}', values: 1123200+0x40}
      - {series: 'limitd_certificate_expiry_timestamp_seconds{job="limitd-good"}', values: 1296000+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdCertificateExpiring",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_connections_rejected_total{job="limitd-bad"}', values: 0+1x40}
      - {series: 'limitd_connections_rejected_total{job="limitd-good"}', values: 3+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdConnectionsRejected",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_policy_checks_total{job="limitd-bad",policy="otp",result="denied"}', values: 0+6x40}
      - {series: 'limitd_policy_checks_total{job="limitd-bad",policy="otp",result="allowed"}', values: 0+94x40}
      - {series: 'limitd_policy_checks_total{job="limitd-bad",policy="api",result="allowed"}', values: 0+9000x40}
      - {series: 'limitd_policy_checks_total{job="limitd-good",policy="otp",result="denied",instance="a"}', values: 0+4x40}
      - {series: 'limitd_policy_checks_total{job="limitd-good",policy="otp",result="allowed",instance="b"}', values: 0+96x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdHighDenialShare",alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdHighDenialShare",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_budget_remaining{job="limitd-bad",budget="sms"}', values: 499+0x40}
      - {series: 'limitd_budget_capacity{job="limitd-bad",budget="sms"}', values: 5000+0x40}
      - {series: 'limitd_budget_remaining{job="limitd-good",budget="sms"}', values: 500+0x40}
      - {series: 'limitd_budget_capacity{job="limitd-good",budget="sms"}', values: 5000+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdBudgetLow",alertstate="firing"})
        eval_time: 0m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdBudgetLow",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 15s
    input_series:
      - {series: 'limitd_policy_checks_total{job="limitd-bad",policy="otp",result="error"}', values: 0+1x40}
      - {series: 'limitd_policy_checks_total{job="limitd-bad",policy="api",result="error"}', values: 0+0x40}
      - {series: 'limitd_policy_degraded_total{job="limitd-bad",policy="api"}', values: 0+1x40}
      - {series: 'limitd_policy_checks_total{job="limitd-good",policy="otp",result="error"}', values: 7+0x40}
      - {series: 'limitd_policy_checks_total{job="limitd-good",policy="otp",result="denied"}', values: 0+9x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdPolicyErrors",alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdPolicyErrors",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 2}]
  - interval: 15s
    input_series:
      - {series: 'limitd_async_calls_total{job="limitd-bad"}', values: 0+1000x40}
      - {series: 'limitd_async_waited_calls_total{job="limitd-bad",cause="lag"}', values: 0+20x40}
      - {series: 'limitd_async_calls_total{job="limitd-good"}', values: 0+1000x40}
      - {series: 'limitd_async_waited_calls_total{job="limitd-good",cause="lag"}', values: 0+1x40}
      - {series: 'limitd_async_waited_calls_total{job="limitd-good",cause="amount"}', values: 0+500x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdAsyncCallsWait",alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdAsyncCallsWait",alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_webhook_lag_seconds{job="limitd-bad",webhook="billing",instance="a"}', values: 0+60x6 0+0x10}
      - {series: 'limitd_webhook_lag_seconds{job="limitd-bad",webhook="billing",instance="b"}', values: 0+0x6 420+60x10}
      - {series: 'limitd_webhook_lag_seconds{job="limitd-good",webhook="billing",instance="a"}', values: 300+0x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdWebhookBehind",alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdWebhookBehind",alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_webhook_missed_events_total{job="limitd-bad",webhook="billing"}', values: 0+0x4 1+0x40}
      - {series: 'limitd_webhook_missed_events_total{job="limitd-good",webhook="billing"}', values: 7+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdWebhookMissedEvents",alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdWebhookMissedEvents",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
      - expr: count by (job) (ALERTS{alertname="LimitdWebhookMissedEvents",alertstate="firing"})
        eval_time: 25m
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: 'limitd_webhook_config_hash{job="limitd-bad",instance="a"}', values: 281474976710655+0x40}
      - {series: 'limitd_webhook_config_hash{job="limitd-bad",instance="b"}', values: 0+0x40}
      - {series: 'limitd_webhook_config_hash{job="limitd-good",instance="a"}', values: 9+0x40}
      - {series: 'limitd_webhook_config_hash{job="limitd-good",instance="b"}', values: 5+0x10 9+0x30}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdWebhooksDiffer",alertstate="firing"})
        eval_time: 14m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdWebhooksDiffer",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_unrecorded_units_total{job="limitd-bad"}', values: 0+0x4 400+0x40}
      - {series: 'limitd_unrecorded_units_total{job="limitd-good"}', values: 7+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdUnitsUnrecorded",alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdUnitsUnrecorded",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
      - expr: count by (job) (ALERTS{alertname="LimitdUnitsUnrecorded",alertstate="firing"})
        eval_time: 25m
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: 'limitd_sdk_calls_total{job="down",result="fallback"}', values: 0+9x40}
      - {series: 'limitd_sdk_calls_total{job="failover",result="fallback"}', values: 0+0x4 30+0x40}
      - {series: 'limitd_sdk_calls_total{job="failover",result="allowed"}', values: 0+9x40}
      - {series: 'limitd_sdk_lost_commits_total{job="down"}', values: 0+0x4 1+0x40}
      - {series: 'limitd_sdk_lost_commits_total{job="failover"}', values: 7+0x40}
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertname="LimitdSDKFallback",alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples: [{labels: '{job="down"}', value: 1}]
      - expr: count by (job) (ALERTS{alertname="LimitdSDKLostCommits",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="down"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_regional_unconfirmed_age_seconds{job="limitd-bad"}', values: 0+60x10}
      - {series: 'limitd_regional_unconfirmed_age_seconds{job="limitd-good"}', values: 0.3 0.3 20 0.3 0.3}
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertname="LimitdRegionalUnconfirmed",alertstate="firing"}[5m]))
        eval_time: 4m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  # All nodes are replaced, after six hours without any.
  - interval: 1m
    input_series:
      - {series: 'limitd_cluster_info{job="limitd-bad",instance="a",cluster_id="1"}', values: 1+0x10 stale}
      - {series: 'limitd_cluster_info{job="limitd-bad",instance="b",cluster_id="2"}', values: _x370 1+0x1200}
      - {series: 'limitd_cluster_info{job="limitd-good",instance="a",cluster_id="3"}', values: 1+0x10 stale}
      - {series: 'limitd_cluster_info{job="limitd-good",instance="b",cluster_id="3"}', values: _x370 1+0x1200}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdClusterIDChanged",alertstate="firing"})
        eval_time: 6h
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdClusterIDChanged",alertstate="firing"})
        eval_time: 371m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
      - expr: count by (job) (ALERTS{alertname="LimitdClusterIDChanged",alertstate="firing"})
        eval_time: 25h
        exp_samples: []
  # Two clusters at once, which is right only in different namespaces.
  - interval: 1m
    input_series:
      - {series: 'limitd_cluster_info{job="limitd-bad",instance="a",cluster_id="1"}', values: 1+0x40}
      - {series: 'limitd_cluster_info{job="limitd-bad",instance="b",cluster_id="2"}', values: 1+0x40}
      - {series: 'limitd_cluster_info{job="limitd-good",instance="a",cluster_id="3",namespace="x"}', values: 1+0x40}
      - {series: 'limitd_cluster_info{job="limitd-good",instance="b",cluster_id="4",namespace="y"}', values: 1+0x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdClusterIDChanged",alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  # All disks are lost, and the new nodes wait without a cluster ID.
  - interval: 1m
    input_series:
      - {series: 'limitd_ready{job="limitd-bad",instance="a"}', values: 1+0x10 stale}
      - {series: 'up{job="limitd-bad",instance="b"}', values: _x15 1+0x25}
      - {series: 'limitd_ready{job="limitd-bad",instance="b"}', values: _x15 0+0x25}
      - {series: 'limitd_ready{job="limitd-good",instance="a"}', values: 1+0x40}
      - {series: 'limitd_ready{job="limitd-good",instance="b"}', values: _x15 0+0x25}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdUnavailable",alertstate="firing"})
        eval_time: 17m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
  # A node that is behind raises no alert on backups, and a replacement resets none.
  - interval: 1m
    input_series:
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-bad",instance="a"}', values: 60+0x180 stale}
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-bad",instance="b"}', values: _x180 60+0x60}
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-never",instance="a"}', values: 0+0x100 stale}
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-never",instance="b"}', values: _x100 0+0x140}
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-good",instance="a"}', values: 0+0x59 3600+0x59 7200+0x120}
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-good",instance="b"}', values: 0+0x240}
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-good",instance="c"}', values: 60+0x240}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="LimitdBackupOld",alertstate="firing"})
        eval_time: 170m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdBackupOld",alertstate="firing"})
        eval_time: 200m
        exp_samples: [{labels: '{job="limitd-bad"}', value: 1}]
      - expr: count by (job) (ALERTS{alertname="LimitdBackupMissing",alertstate="firing"})
        eval_time: 170m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="LimitdBackupMissing",alertstate="firing"})
        eval_time: 200m
        exp_samples: [{labels: '{job="limitd-never"}', value: 1}]
  # Proxies, up or down, raise none of the nodes' alerts.
  - interval: 1m
    input_series:
      - {series: 'up{job="limitd-proxy"}', values: 1+0x40}
      - {series: 'up{job="apps/limitd-proxy-eu"}', values: 0+0x40}
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS[30m]))
        eval_time: 30m
        exp_samples: []
  # A proxy alerts on lasting errors, but not on brief or rare ones.
  - interval: 1m
    input_series:
      - {series: 'limitd_proxy_failed_commands_total{job="cut-off",charged="no"}', values: 0+9x40}
      - {series: 'limitd_proxy_timeouts_total{job="cut-off"}', values: 0+0x40}
      - {series: 'limitd_proxy_batches_total{job="cut-off"}', values: 0+0x40}
      - {series: 'limitd_proxy_failed_commands_total{job="leaderless",charged="no"}', values: 0+0x40}
      - {series: 'limitd_proxy_timeouts_total{job="leaderless"}', values: 0+6000x40}
      - {series: 'limitd_proxy_batches_total{job="leaderless"}', values: 0+6000x40}
      - {series: 'limitd_proxy_failed_commands_total{job="brief",charged="no"}', values: 0+0x4 900+0x40}
      - {series: 'limitd_proxy_timeouts_total{job="brief"}', values: 0+0x4 900+0x40}
      - {series: 'limitd_proxy_batches_total{job="brief"}', values: 0+6000x40}
      - {series: 'limitd_proxy_failed_commands_total{job="rare",charged="no"}', values: 0+9x40}
      - {series: 'limitd_proxy_timeouts_total{job="rare"}', values: 0+0x40}
      - {series: 'limitd_proxy_batches_total{job="rare"}', values: 0+6000x40}
      - {series: 'limitd_proxy_refused_clients_total{job="full"}', values: 0+9x40}
      - {series: 'limitd_proxy_refused_clients_total{job="brief"}', values: 0+0x4 900+0x40}
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertname="LimitdProxyCallsFailing",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{job="cut-off"}', value: 1}, {labels: '{job="leaderless"}', value: 1}]
      - expr: count by (job) (max_over_time(ALERTS{alertname="LimitdProxyClientsRefused",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{job="full"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'limitd_proxy_can_resend{job="certificate"}', values: 1 0+0x40}
      - {series: 'limitd_proxy_can_resend{job="election"}', values: 1 0 1+0x40}
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertname="LimitdProxyCannotResend",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{job="certificate"}', value: 1}]
  # Short waits for the pool are normal, and so are long ones during a failover.
  - interval: 1m
    input_series:
      - {series: 'limitd_proxy_pool_wait_seconds_total{job="slow"}', values: 0+120x40}
      - {series: 'limitd_proxy_batches_total{job="slow"}', values: 0+6000x40}
      - {series: 'limitd_proxy_pool_wait_seconds_total{job="bursts"}', values: 0+6x40}
      - {series: 'limitd_proxy_batches_total{job="bursts"}', values: 0+6000x40}
      - {series: 'limitd_proxy_pool_wait_seconds_total{job="failover"}', values: 0+0x4 900+0x40}
      - {series: 'limitd_proxy_batches_total{job="failover"}', values: 0+6000x40}
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertname="LimitdProxyPoolWaits",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{job="slow"}', value: 1}]
  # A proxy sees two clusters for a moment when its name moves.
  - interval: 1m
    input_series:
      - {series: 'limitd_proxy_clusters{job="two"}', values: 2+0x40}
      - {series: 'limitd_proxy_clusters{job="moved"}', values: 1 1 2 1+0x40}
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertname="LimitdProxySeveralClusters",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{job="two"}', value: 1}]
  # Under one job, a healthy shard hides no fault of another, and their cluster IDs do not count as a change.
  - interval: 1m
    input_series:
      - {series: 'up{job="limitd-bad",shard="0"}', values: 1+0x240}
      - {series: 'up{job="limitd-bad",shard="1"}', values: 0+0x240}
      - {series: 'up{job="limitd-bad",shard="2"}', values: 1+0x240}
      - {series: 'limitd_ready{job="limitd-bad",shard="0"}', values: 1+0x240}
      - {series: 'limitd_ready{job="limitd-bad",shard="2"}', values: 1+0x240}
      - {series: 'limitd_shard_blocked{job="limitd-bad",shard="0"}', values: 0+0x240}
      - {series: 'limitd_shard_blocked{job="limitd-bad",shard="2"}', values: 1+0x240}
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-bad",shard="0"}', values: 1+60x240}
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-bad",shard="2"}', values: 1+0x240}
      - {series: 'limitd_backup_timestamp_seconds{job="limitd-bad",shard="3"}', values: 0+0x240}
      - {series: 'limitd_cluster_info{job="limitd-bad",shard="0",cluster_id="1"}', values: 1+0x240}
      - {series: 'limitd_cluster_info{job="limitd-bad",shard="2",cluster_id="2"}', values: 1+0x10 stale}
      - {series: 'limitd_cluster_info{job="limitd-bad",shard="2",cluster_id="3"}', values: _x20 1+0x220}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 230m
        exp_samples:
          - {labels: '{alertname="LimitdNodeDown",shard="1"}', value: 1}
          - {labels: '{alertname="LimitdUnavailable",shard="1"}', value: 1}
          - {labels: '{alertname="LimitdShardBlocked",shard="2"}', value: 1}
          - {labels: '{alertname="LimitdClusterIDChanged",shard="2"}', value: 1}
          - {labels: '{alertname="LimitdBackupOld",shard="2"}', value: 1}
          - {labels: '{alertname="LimitdBackupMissing",shard="3"}', value: 1}
