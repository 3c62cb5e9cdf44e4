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
			s.histogram(requestDurationSeconds, upTo[:], float64(cmd.WaitedMicros.Load())/1e6, name)
			s.counter(requestErrorsTotal, cmd.Errors.Load(), name)
		}
	}
	// These start at zero, because rate() misses the increase that creates a series.
	codes := map[string]uint64{"BUSY": 0, "CLUSTERDOWN": 0, "ERR": 0, "INDOUBT": 0, "LOADING": 0, "OOM": 0, "TRYAGAIN": 0}
	maps.Copy(codes, m.ErrorCodes())
	for code, n := range codes {
		s.counter(errorsTotal, n, code)
	}
	for protocol, n := range c.Connections() {
		s.gauge(connections, float64(n), protocol)
	}
	s.counter(connectionsRejectedTotal, m.Rejected.Load())
	s.counter(authFailuresTotal, c.Service.Users.FailedLogins())
}

func (c collector) limiter(s scrape) {
	st := c.Service.Stats()
	for result, n := range map[string]uint64{"allowed": st.Allowed, "denied": st.Denied} {
		s.counter(decisionsTotal, n, result)
	}
	s.counter(localDenialsTotal, st.DeniedLocal)
	s.counter(roundsTotal, st.Rounds)
	s.counter(roundCallsTotal, st.RoundCalls)
	s.counter(asyncCallsTotal, st.Async.Calls)
	for cause, n := range map[string]uint64{"amount": st.Async.WaitedForAmount, "lag": st.Async.WaitedForLag, "lease": st.Async.WaitedForLease, "batch": st.Async.WaitedForBatch} {
		s.counter(asyncWaitedCallsTotal, n, cause)
	}
	s.counter(asyncLostCallsTotal, st.Async.Lost)
	s.gauge(asyncLagSeconds, st.Async.Lag.Seconds())
	s.counter(regionalAdmissionsTotal, st.Regional.Admitted)
	for i, cause := range limiter.ForwardCauses {
		s.counter(regionalForwardedTotal, st.Regional.Forwarded[i], cause)
	}
	s.gauge(regionalUnconfirmedUnits, float64(st.Regional.UnconfirmedUnits))
	s.gauge(regionalUnconfirmedAgeSeconds, st.Regional.UnconfirmedAge.Seconds())
	for command, n := range c.Service.UnsupportedCommands() {
		s.counter(scriptUnsupportedCommandsTotal, n, command)
	}
	s.counter(messagesDroppedTotal, c.Service.Broker().Dropped())
	s.gauge(records, float64(st.Keys))
	s.gauge(memoryUsedBytes, float64(c.TableUsed()))
	s.gauge(memoryLimitBytes, float64(c.MaxMemory))
	s.gauge(memoryReserveBytes, float64(limiter.MemoryReserve(c.MaxMemory)))
}

func (c collector) node(s scrape) {
	st := c.Service.Status()
	s.gauge(buildInfo, 1, c.Version, st.ID)
	s.flag(ready, c.Ready() == nil)
	s.flag(reloadFailed, c.Service.Metrics.ReloadFailed.Load())
	s.gauge(featureLevel, float64(st.WritesEntry))

	s.flag(raftIsLeader, st.Role == "leader")
	s.flag(raftHasLeader, st.LeaderID != "")
	s.gauge(raftTerm, float64(st.Term))
	s.counter(fastElectionsTotal, st.FastElections)
	s.counter(silenceElectionsTotal, st.SilenceElections)
	s.counter(slowTransfersTotal, st.SlowTransfers)
	s.gauge(silenceTimeoutSeconds, st.SilenceTimeout.Seconds())
	s.gauge(longestSilenceSeconds, st.LongestSilence.Seconds())
	s.gauge(raftVoters, float64(st.Voters))
	s.gauge(raftMissingVoters, float64(max(st.KeepsVoters-st.Voters, 0)))
	s.flag(raftCriticalZone, st.CriticalZone != "")
	s.gauge(conflictingNodes, float64(strings.Count(st.Conflicts, "@")))
	s.gauge(raftCommitIndex, float64(st.Commit))
	s.gauge(raftAppliedIndex, float64(st.Applied))
	if st.Role == "leader" {
		members, _ := c.Service.Nodes(auth.Anyone)
		unreachable := 0.0
		for _, m := range members {
			if m.Role != "none" && m.Role != "spare" && (m.ContactMS < 0 || m.ContactMS > 5000) {
				unreachable++
			}
		}
		s.gauge(raftUnreachableMembers, unreachable)
	}

	upTo, sum := c.LogWrites()
	s.histogram(fsyncDurationSeconds, upTo, sum.Seconds())
	s.gauge(diskFreeBytes, float64(st.DiskFree))
	s.flag(diskLow, st.DiskLow)
	s.flag(snapshotFailed, st.SaveFailed)
	s.gauge(snapshotDurationSeconds, st.SaveTook.Seconds())

	if st.DriftKnown {
		s.gauge(clockDriftSeconds, st.Drift.Seconds())
	}
	s.gauge(zoneDataMismatches, float64(st.ZoneMismatches))
	for use, expiry := range c.Certificates() {
		if !expiry.IsZero() {
			s.gauge(certificateExpiryTimestampSeconds, float64(expiry.Unix()), use)
		}
	}
}

// cluster exports nothing until the node has a cluster's state.
func (c collector) cluster(s scrape) {
	st := c.Service.Status()
	if st.ClusterID == "" || st.Loading {
		return
	}
	s.gauge(clusterInfo, 1, st.ClusterID)
	if shard := c.Service.Shard(); shard != nil {
		unserved := 0.0
		if !shard.Serves() || shard.Leaving(shard.Self) {
			unserved = 1
		}
		s.gauge(shardBlocked, unserved)
	}
	if st.WritesEntry < fsm.VersionBatches {
		return // no backup can be confirmed, so none is missing
	}
	taken := c.Service.LastBackup()
	if taken != 0 {
		taken += st.Offset
	}
	s.gauge(backupTimestampSeconds, float64(taken/1e6)/1e3)
}
