package prom

import (
	"maps"
	"strings"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/limiter"
)

func (c collector) requests(s scrape) {
	m := c.Service.Metrics
	for name, cmd := range m.AllCommands() {
		if upTo, calls := cmd.Spread(); calls > 0 {
			s.histogram("request_duration_seconds", "Time from reading a request to its reply.", upTo[:], float64(cmd.WaitedMicros.Load())/1e6, "command", name)
			s.counter("request_errors_total", "Error replies by command.", cmd.Errors.Load(), "command", name)
		}
	}
	// These start at zero, because rate() misses the increase that creates a series.
	codes := map[string]uint64{"BUSY": 0, "CLUSTERDOWN": 0, "ERR": 0, "INDOUBT": 0, "LOADING": 0, "OOM": 0, "TRYAGAIN": 0}
	maps.Copy(codes, m.ErrorCodes())
	for code, n := range codes {
		s.counter("errors_total", "Error replies by prefix.", n, "code", code)
	}
	for protocol, n := range c.Connections() {
		s.gauge("connections", "Open client connections.", float64(n), "protocol", protocol)
	}
	s.counter("connections_rejected_total", "Client connections that were refused.", m.Rejected.Load())
	s.counter("auth_failures_total", "Logins with wrong credentials.", c.Service.Users.FailedLogins())
}

func (c collector) limiter(s scrape) {
	st := c.Service.Stats()
	for result, n := range map[string]uint64{"allowed": st.Allowed, "denied": st.Denied} {
		s.counter("decisions_total", "Decisions returned to this node's clients.", n, "result", result)
	}
	s.counter("local_denials_total", "Denials answered from this node's memory.", st.DeniedLocal)
	s.counter("rounds_total", "Rounds decided as the leader.", st.Rounds)
	s.counter("round_calls_total", "Calls decided in rounds.", st.RoundCalls)
	s.counter("async_calls_total", "Calls that the leader answered before their commit.", st.Async.Calls)
	for cause, n := range map[string]uint64{"amount": st.Async.WaitedForAmount, "lag": st.Async.WaitedForLag, "lease": st.Async.WaitedForLease, "batch": st.Async.WaitedForBatch} {
		s.counter("async_waited_calls_total", "Asynchronous calls that had to wait for their commit.", n, "cause", cause)
	}
	s.counter("async_lost_calls_total", "Writes that were answered before their commit and may have been lost.", st.Async.Lost)
	s.gauge("async_lag_seconds", "The age of the oldest answered write that is not committed.", st.Async.Lag.Seconds())
	s.counter("regional_admissions_total", "Checks that this non-voter admitted from its replica.", st.Regional.Admitted)
	for i, cause := range limiter.ForwardCauses {
		s.counter("regional_forwarded_total", "Checks of regional policies that this non-voter sent to the leader.", st.Regional.Forwarded[i], "cause", cause)
	}
	s.gauge("regional_unconfirmed_units", "Units that this non-voter admitted and its replica does not show yet.", float64(st.Regional.UnconfirmedUnits))
	s.gauge("regional_unconfirmed_age_seconds", "The age of the oldest of them.", st.Regional.UnconfirmedAge.Seconds())
	for command, n := range c.Service.UnsupportedCommands() {
		s.counter("script_unsupported_commands_total", "Calls from scripts of commands that scripts cannot use.", n, "command", command)
	}
	s.counter("messages_dropped_total", "Published messages that this node had no room to queue.", c.Service.Broker().Dropped())
	s.gauge("records", "Limit records in the table.", float64(st.Keys))
	s.gauge("memory_used_bytes", "Table memory that counts towards limits.max_memory.", float64(c.TableUsed()))
	s.gauge("memory_limit_bytes", "The setting limits.max_memory.", float64(c.MaxMemory))
	s.gauge("memory_reserve_bytes", "The part of limits.max_memory that only policy checks and administration can use.", float64(limiter.MemoryReserve(c.MaxMemory)))
}

func (c collector) node(s scrape) {
	st := c.Service.Status()
	s.gauge("build_info", "Always 1.", 1, "version", c.Version, "node_id", st.ID)
	s.flag("ready", "1 if this node can get a call admitted.", c.Ready() == nil)
	s.flag("reload_failed", "1 if the last reload of the settings was refused.", c.Service.Metrics.ReloadFailed.Load())
	s.gauge("feature_level", "The entry version that all members read.", float64(st.WritesEntry))

	s.flag("raft_is_leader", "1 on the leader.", st.Role == "leader")
	s.flag("raft_has_leader", "1 if this node knows a leader.", st.LeaderID != "")
	s.gauge("raft_term", "The current Raft term.", float64(st.Term))
	s.counter("fast_elections_total", "Elections that this node started because the leader refused connections.", st.FastElections)
	s.counter("silence_elections_total", "Elections that this node started because the leader was silent.", st.SilenceElections)
	s.counter("slow_transfers_total", "Times that this node transferred leadership because its disk, CPU or network was slow.", st.SlowTransfers)
	s.gauge("silence_timeout_seconds", "Silence after which this node suspects the leader, including the backoff.", st.SilenceTimeout.Seconds())
	s.gauge("longest_silence_seconds", "Longest silence of a leader that this node then heard again.", st.LongestSilence.Seconds())
	s.gauge("raft_voters", "Voting members.", float64(st.Voters))
	s.gauge("raft_missing_voters", "Voters that the cluster lacks of those that --voters asks for.", float64(max(st.KeepsVoters-st.Voters, 0)))
	s.flag("raft_critical_zone", "1 if the failure of one zone would take the quorum with it.", st.CriticalZone != "")
	s.gauge("conflicting_nodes", "Running nodes with another history of this cluster, as after a recovery or restore.", float64(strings.Count(st.Conflicts, "@")))
	s.gauge("raft_commit_index", "The last entry known to be committed.", float64(st.Commit))
	s.gauge("raft_applied_index", "The last entry applied on this node.", float64(st.Applied))
	if st.Role == "leader" {
		members, _ := c.Service.Nodes(auth.Anyone)
		unreachable := 0.0
		for _, m := range members {
			if m.Role != "none" && m.Role != "spare" && (m.ContactMS < 0 || m.ContactMS > 5000) {
				unreachable++
			}
		}
		s.gauge("raft_unreachable_members", "Members, except spares, that the leader has not heard from for 5 seconds.", unreachable)
	}

	upTo, sum := c.LogWrites()
	s.histogram("fsync_duration_seconds", "Time to write and sync log entries, terms and votes.", upTo, sum.Seconds())
	s.gauge("disk_free_bytes", "Free space in the data directory.", float64(st.DiskFree))
	s.flag("disk_low", "1 if this node or too many voters are below limits.min_free_disk.", st.DiskLow)
	s.flag("snapshot_failed", "1 if the last snapshot could not be written.", st.SaveFailed)
	s.gauge("snapshot_duration_seconds", "Duration of the last snapshot.", st.SaveTook.Seconds())

	if st.DriftKnown {
		s.gauge("clock_drift_seconds", "The cluster's date minus the voters' median wall clock.", st.Drift.Seconds())
	}
	s.gauge("zone_data_mismatches", "Members with other time zone data.", float64(st.ZoneMismatches))
	for use, expiry := range c.Certificates() {
		if !expiry.IsZero() {
			s.gauge("certificate_expiry_timestamp_seconds", "Unix time at which a loaded certificate expires.", float64(expiry.Unix()), "use", use)
		}
	}
}

// cluster exports nothing until the node has a cluster's state.
func (c collector) cluster(s scrape) {
	st := c.Service.Status()
	if st.ClusterID == "" || st.Loading {
		return
	}
	s.gauge("cluster_info", "Always 1.", 1, "cluster_id", st.ClusterID)
	if shard := c.Service.Shard(); shard != nil {
		unserved := 0.0
		if !shard.Serves() || shard.Leaving(shard.Self) {
			unserved = 1
		}
		s.gauge("shard_blocked", "1 while the shard waits for limitd shard split or limitd shard repair.", unserved)
	}
	if st.WritesEntry < fsm.VersionBatches {
		return // no backup can be confirmed, so none is missing
	}
	taken := c.Service.LastBackup()
	if taken != 0 {
		taken += st.Offset
	}
	s.gauge("backup_timestamp_seconds", "Unix time at which the newest confirmed backup was taken; 0 if there is none.", float64(taken/1e6)/1e3)
}
