package prom

// The topics, in the order of the manual.
const (
	ofCalls    = "Calls"
	ofKeys     = "Keys and scripts"
	ofPolicies = "Policies"
	ofNodes    = "Nodes"
)

var (
	decisionsTotal = declare[counter](ofCalls, "decisions_total",
		"Decisions returned to this node's clients, including peeks. The result is allowed or denied.", "result")
	localDenialsTotal = declare[counter](ofCalls, "local_denials_total",
		"Denials answered from this node's memory.")
	requestDurationSeconds = declare[histogram](ofCalls, "request_duration_seconds",
		"Time from reading a request to its reply. Pipelined requests each count the time of their batch.", "command")
	errorsTotal = declare[counter](ofCalls, "errors_total",
		"Error replies by prefix. See docs/errors.md.", "code")
	requestErrorsTotal = declare[counter](ofCalls, "request_errors_total",
		"Error replies by command.", "command")
	connections = declare[gauge](ofCalls, "connections",
		"Open client connections.", "protocol")
	connectionsRejectedTotal = declare[counter](ofCalls, "connections_rejected_total",
		"Client connections that were refused.")
	authFailuresTotal = declare[counter](ofCalls, "auth_failures_total",
		"Logins with wrong credentials.")
	roundsTotal = declare[counter](ofCalls, "rounds_total",
		"Rounds decided as the leader.")
	roundCallsTotal = declare[counter](ofCalls, "round_calls_total",
		"Calls decided in rounds.")
	holdOverrunsTotal = declare[counter](ofCalls, "hold_overruns_total",
		"Commits that charged more than was held.")
	holdLateCommitsTotal = declare[counter](ofCalls, "hold_late_commits_total",
		"Commits of holds that had expired.")
	holdsChargedOnExpiryTotal = declare[counter](ofCalls, "holds_charged_on_expiry_total",
		"Holds that nobody settled, and that this node committed at their estimate.")
	waiters = declare[gauge](ofCalls, "waiters",
		"Calls that are blocked by WAIT.")
	quotaLeasesTotal = declare[counter](ofCalls, "quota_leases_total",
		"Quota leases granted, without repeats.")
	quotaLeasedUnitsTotal = declare[counter](ofCalls, "quota_leased_units_total",
		"Units in those leases, including any that were returned later.")
	asyncCallsTotal = declare[counter](ofCalls, "async_calls_total",
		"Calls that the leader answered before their commit.")
	asyncWaitedCallsTotal = declare[counter](ofCalls, "async_waited_calls_total",
		"Asynchronous calls that had to wait for their commit. See docs/durability.md.", "cause")
	asyncLagSeconds = declare[gauge](ofCalls, "async_lag_seconds",
		"The age of the oldest answered write that is not committed.")
	asyncLostCallsTotal = declare[counter](ofCalls, "async_lost_calls_total",
		"Writes that were answered before their commit and may have been lost.")
	scriptUnsupportedCommandsTotal = declare[counter](ofCalls, "script_unsupported_commands_total",
		"Calls from scripts of commands that scripts cannot use.", "command")
	messagesDroppedTotal = declare[counter](ofCalls, "messages_dropped_total",
		"Published messages that this node had no room to queue.")
)

var (
	plainKeys = declare[gauge](ofKeys, "keys",
		"Plain keys. Every node has all of them, so do not sum this over the nodes.", "db")
	keysWithoutTTL = declare[gauge](ofKeys, "keys_without_ttl",
		"Plain keys that never expire. Steady growth is a leak. See docs/console.md#find-a-leak.", "db")
	scriptRunsTotal = declare[counter](ofKeys, "script_runs_total",
		"Runs on the leader, by the SHA-1 of a script or of a function's name. Scripts beyond 100 count as other, and a series "+
			"ends after 5 to 10 idle minutes.", "script")
	scriptErrorsTotal = declare[counter](ofKeys, "script_errors_total",
		"Runs of a script that replied with an error.", "script")
	scriptSecondsTotal = declare[counter](ofKeys, "script_seconds_total",
		"Time that the leader has spent in a script.", "script")
	keyRecentCalls = declare[gauge](ofKeys, "key_recent_calls",
		"Calls on a key in the last 5 to 10 minutes. Only /metrics?keys=N has it, for the node's N busiest keys, up to 100. A "+
			"node without passwords answers that only if it listens on loopback.", "db", "key")
)

var (
	policyChecksTotal = declare[counter](ofPolicies, "policy_checks_total",
		"Checks, without answered peeks. The result is allowed, exempt, denied, invalid or error.", "policy", "result")
	policyDecisionsTotal = declare[counter](ofPolicies, "policy_decisions_total",
		"Decisions of a rule. The result is allowed or denied if the reply named the rule, and shadow or flagged for would-be "+
			"denials.", "policy", "rule", "result")
	policyDegradedTotal = declare[counter](ofPolicies, "policy_degraded_total",
		"Checks that on_error decided without the cluster.", "policy")
	policyCheckDurationSeconds = declare[histogram](ofPolicies, "policy_check_duration_seconds",
		"Time to decide a check, without WAIT.", "policy")
	policyVersion = declare[gauge](ofPolicies, "policy_version",
		"Version of the policy document that this node has applied.")
	budgetRemaining = declare[gauge](ofPolicies, "budget_remaining",
		"Units left of a budget that has neither keys nor tiers, less holds. It is the same on every node.", "budget", "limit")
	budgetCapacity = declare[gauge](ofPolicies, "budget_capacity",
		"Units of a shared budget when it is unused.", "budget", "limit")
	budgetExhaustedTotal = declare[counter](ofPolicies, "budget_exhausted_total",
		"Checks that a budget denied.", "budget")
	unrecordedUnitsTotal = declare[counter](ofPolicies, "unrecorded_units_total",
		"Units that are missing from totals, because the leader had no room for them or on_error answered their calls.")
	regionalAdmissionsTotal = declare[counter](ofPolicies, "regional_admissions_total",
		"Checks that this non-voter admitted from its replica.")
	regionalForwardedTotal = declare[counter](ofPolicies, "regional_forwarded_total",
		"Checks of regional policies that this non-voter sent to the leader.", "cause")
	regionalUnconfirmedUnits = declare[gauge](ofPolicies, "regional_unconfirmed_units",
		"Units that this non-voter admitted and its replica does not show yet.")
	regionalUnconfirmedAgeSeconds = declare[gauge](ofPolicies, "regional_unconfirmed_age_seconds",
		"The age of the oldest admission of this non-voter that its replica does not show yet.")
	webhookAttemptsTotal = declare[counter](ofPolicies, "webhook_attempts_total",
		"The leader's requests to a webhook's receiver. The result is delivered or failed.", "webhook", "result")
	webhookLagSeconds = declare[gauge](ofPolicies, "webhook_lag_seconds",
		"Age of the oldest undelivered event, or how long the webhook has waited to start. It is 0 on followers.", "webhook")
	webhookMissedEventsTotal = declare[counter](ofPolicies, "webhook_missed_events_total",
		"Events that the feed dropped before a webhook reached them, even ones that it would filter out.", "webhook")
	webhookConfigHash = declare[gauge](ofPolicies, "webhook_config_hash",
		"Equal on nodes that have the same webhooks and secrets; 0 without any.")
)

var (
	ready = declare[gauge](ofNodes, "ready",
		"1 if this node can get a call admitted.")
	raftIsLeader = declare[gauge](ofNodes, "raft_is_leader",
		"1 on the leader.")
	raftHasLeader = declare[gauge](ofNodes, "raft_has_leader",
		"1 if this node knows a leader.")
	raftTerm = declare[gauge](ofNodes, "raft_term",
		"The current Raft term.")
	raftCommitIndex = declare[gauge](ofNodes, "raft_commit_index",
		"The last entry known to be committed.")
	raftAppliedIndex = declare[gauge](ofNodes, "raft_applied_index",
		"The last entry applied on this node.")
	raftVoters = declare[gauge](ofNodes, "raft_voters",
		"Voting members.")
	raftMissingVoters = declare[gauge](ofNodes, "raft_missing_voters",
		"Voters that the cluster lacks of those that --voters asks for.")
	raftCriticalZone = declare[gauge](ofNodes, "raft_critical_zone",
		"1 if the failure of one zone would take the quorum with it.")
	raftUnreachableMembers = declare[gauge](ofNodes, "raft_unreachable_members",
		"Members, except spares, that the leader has not heard from for 5 seconds.")
	conflictingNodes = declare[gauge](ofNodes, "conflicting_nodes",
		"Nodes with another history of this cluster, as after a recovery or restore, that this node has heard in the last 10 "+
			"seconds.")
	fastElectionsTotal = declare[counter](ofNodes, "fast_elections_total",
		"Elections that this node started because the leader refused connections.")
	silenceElectionsTotal = declare[counter](ofNodes, "silence_elections_total",
		"Elections that this node started because the leader was silent.")
	slowTransfersTotal = declare[counter](ofNodes, "slow_transfers_total",
		"Times that this node transferred leadership because its disk, CPU or network was slow.")
	silenceTimeoutSeconds = declare[gauge](ofNodes, "silence_timeout_seconds",
		"Silence after which this node suspects the leader, including the backoff.")
	longestSilenceSeconds = declare[gauge](ofNodes, "longest_silence_seconds",
		"Longest silence of a leader that this node then heard again. Keep raft.silence_timeout well above it.")
	fsyncDurationSeconds = declare[histogram](ofNodes, "fsync_duration_seconds",
		"Time to write and sync log entries, terms and votes.")
	diskFreeBytes = declare[gauge](ofNodes, "disk_free_bytes",
		"Free space in the data directory.")
	diskLow = declare[gauge](ofNodes, "disk_low",
		"1 if this node or too many voters are below limits.min_free_disk.")
	snapshotDurationSeconds = declare[gauge](ofNodes, "snapshot_duration_seconds",
		"Duration of the last snapshot.")
	snapshotFailed = declare[gauge](ofNodes, "snapshot_failed",
		"1 if the last snapshot could not be written.")
	backupTimestampSeconds = declare[gauge](ofNodes, "backup_timestamp_seconds",
		"Unix time at which the newest confirmed backup was taken; 0 if there is none.")
	reloadFailed = declare[gauge](ofNodes, "reload_failed",
		"1 if the last reload of the settings was refused, or changed certificate files cannot be loaded.")
	records = declare[gauge](ofNodes, "records",
		"Limit records in the table, including expired ones that are not swept yet.")
	memoryUsedBytes = declare[gauge](ofNodes, "memory_used_bytes",
		"Table memory that counts towards limits.max_memory.")
	memoryLimitBytes = declare[gauge](ofNodes, "memory_limit_bytes",
		"The setting limits.max_memory.")
	memoryReserveBytes = declare[gauge](ofNodes, "memory_reserve_bytes",
		"The part of limits.max_memory that only policy checks and administration can use.")
	clockDriftSeconds = declare[gauge](ofNodes, "clock_drift_seconds",
		"The cluster's date minus the voters' median wall clock.")
	zoneDataMismatches = declare[gauge](ofNodes, "zone_data_mismatches",
		"Members with other time zone data.")
	certificateExpiryTimestampSeconds = declare[gauge](ofNodes, "certificate_expiry_timestamp_seconds",
		"Unix time at which a loaded certificate expires.", "use")
	clusterInfo = declare[gauge](ofNodes, "cluster_info",
		"Always 1. A node that has not joined a cluster lacks it.", "cluster_id")
	buildInfo = declare[gauge](ofNodes, "build_info",
		"Always 1. The labels name the node and its release.", "version", "node_id")
	featureLevel = declare[gauge](ofNodes, "feature_level",
		"The entry version that all members read. See docs/upgrading.md.")
	shardBlocked = declare[gauge](ofNodes, "shard_blocked",
		"1 while the shard waits for limitd shard split or limitd shard repair.")
)
