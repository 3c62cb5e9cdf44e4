package resp

import (
	"crypto/sha1"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"limitd/fsm"
	"limitd/internal/service/metrics"
	"limitd/internal/wire"
)

// section is a part of INFO.
type section struct {
	name  string // lower case
	title string
	write func(s *Server, w *infoWriter)
	extra bool // only when asked for
}

var sections = []section{
	{name: "server", title: "Server", write: infoServer},
	{name: "clients", title: "Clients", write: infoClients},
	{name: "memory", title: "Memory", write: infoMemory},
	{name: "persistence", title: "Persistence", write: infoPersistence},
	{name: "stats", title: "Stats", write: infoStats},
	{name: "replication", title: "Replication", write: infoReplication},
	{name: "cpu", title: "CPU", write: infoCPU},
	{name: "raft", title: "Raft", write: infoRaft},
	{name: "limiter", title: "Limiter", write: infoLimiter},
	{name: "ids", title: "IDs", write: infoIDs, extra: true},
	{name: "commandstats", title: "Commandstats", write: infoCommandstats, extra: true},
	{name: "errorstats", title: "Errorstats", write: infoErrorstats},
	{name: "latencystats", title: "Latencystats", write: infoLatencystats, extra: true},
	{name: "cluster", title: "Cluster", write: infoCluster},
	{name: "keyspace", title: "Keyspace", write: infoKeyspace},
}

// infoWriter collects the lines of INFO.
type infoWriter struct {
	strings.Builder
	client *client
}

func (w *infoWriter) field(name string, value any) { fmt.Fprintf(w, "%s:%v\r\n", name, value) }

// info is INFO [section …]: default, all, everything or names.
func info(c *client, dst []byte, args [][]byte) []byte {
	wanted := func(sec section) bool { return !sec.extra }
	if len(args) > 1 {
		wanted = func(sec section) bool {
			for _, a := range args[1:] {
				if wire.Is(a, sec.name) || wire.Is(a, "all") || wire.Is(a, "everything") || wire.Is(a, "default") && !sec.extra {
					return true
				}
			}
			return false
		}
	}
	w, all := infoWriter{client: c}, sections
	if c.mode == Sentinel {
		all = append(all[:2:2], sentinelSection)
	}
	for _, sec := range all {
		if wanted(sec) {
			if w.Len() > 0 {
				w.WriteString("\r\n")
			}
			w.WriteString("# " + sec.title + "\r\n")
			sec.write(c.srv, &w)
		}
	}
	return c.p().text(dst, w.String())
}

func infoServer(s *Server, w *infoWriter) {
	up := time.Since(s.started)
	w.field("redis_version", redisVersion)
	w.field("limitd_version", s.cfg.Version)
	w.field("redis_mode", w.client.mode)
	w.field("os", runtime.GOOS+" "+runtime.GOARCH)
	w.field("arch_bits", 32<<(^uint(0)>>63))
	w.field("go_version", runtime.Version())
	w.field("process_id", os.Getpid())
	w.field("run_id", s.runID)
	w.field("tcp_port", s.port(w.client.mode))
	w.field("server_time_usec", time.Now().UnixMicro())
	w.field("uptime_in_seconds", int64(up.Seconds()))
	w.field("uptime_in_days", int64(up.Hours()/24))
}

func infoClients(s *Server, w *infoWriter) {
	w.field("connected_clients", s.connected())
	w.field("maxclients", s.cfg.MaxClients)
	w.field("blocked_clients", s.svc.Stats().Waiters)
}

func infoMemory(s *Server, w *infoWriter) {
	m := metrics.ReadMemory()
	w.field("used_memory", m.Used)
	w.field("used_memory_human", human(m.Used))
	w.field("used_memory_rss", m.RSS)
	w.field("used_memory_rss_human", human(m.RSS))
	w.field("used_memory_peak", m.Peak)
	w.field("used_memory_peak_human", human(m.Peak))
	w.field("go_heap_allocs", m.Allocs)
	w.field("mem_clients_normal", s.buffers.Used())
	w.field("maxmemory", s.cfg.MaxMemory)
	w.field("maxmemory_human", human(s.cfg.MaxMemory))
	w.field("maxmemory_policy", "noeviction")
	w.field("mem_fragmentation_ratio", fmt.Sprintf("%.2f", float64(m.RSS)/float64(max(m.Used, 1))))
}

// infoPersistence: each answer that changed state is on disk before it is given, in
// the log. What Redis says of its dumps is said of the snapshots.
func infoPersistence(s *Server, w *infoWriter) {
	st := s.svc.Status()
	w.field("loading", oneIf(st.Loading))
	w.field("aof_enabled", 1)
	w.field("aof_rewrite_in_progress", 0)
	w.field("aof_last_write_status", "ok")
	w.field("rdb_changes_since_last_save", st.Unsaved)
	w.field("rdb_bgsave_in_progress", oneIf(st.Saving))
	saved := st.Saved
	if saved.IsZero() {
		saved = s.started
	}
	w.field("rdb_last_save_time", saved.Unix())
	status := "ok"
	if st.SaveFailed {
		status = "err"
	}
	w.field("rdb_last_bgsave_status", status)
	if st.SaveTook == 0 {
		w.field("rdb_last_bgsave_time_sec", -1)
	} else {
		w.field("rdb_last_bgsave_time_sec", int64(st.SaveTook.Seconds()))
	}
}

func infoStats(s *Server, w *infoWriter) {
	n := s.svc.Metrics
	r := n.Rates(time.Now())
	w.field("total_connections_received", n.Accepted.Load())
	w.field("total_commands_processed", n.Commands.Load())
	w.field("instantaneous_ops_per_sec", int64(r.Commands))
	w.field("total_net_input_bytes", n.BytesIn.Load())
	w.field("total_net_output_bytes", n.BytesOut.Load())
	w.field("instantaneous_input_kbps", fmt.Sprintf("%.2f", r.In/1024))
	w.field("instantaneous_output_kbps", fmt.Sprintf("%.2f", r.Out/1024))
	w.field("rejected_connections", n.Rejected.Load())
	w.field("expired_keys", 0)
	w.field("evicted_keys", 0)
	w.field("keyspace_hits", 0)
	w.field("keyspace_misses", 0)
	w.field("total_error_replies", n.Errors.Load())
	w.field("acl_access_denied_auth", s.svc.Users.FailedLogins())
}

// infoReplication says master on every node, as ROLE does.
func infoReplication(s *Server, w *infoWriter) {
	st := s.svc.Status()
	w.field("role", "master")
	w.field("connected_slaves", 0)
	w.field("master_replid", fmt.Sprintf("%x", sha1.Sum([]byte(st.ClusterID))))
	w.field("master_repl_offset", st.Applied)
}

func infoRaft(s *Server, w *infoWriter) {
	st := s.svc.Status()
	w.field("node_id", st.ID)
	w.field("raft_id", st.RaftID)
	w.field("raft_role", st.Role)
	w.field("raft_leader_id", st.LeaderID)
	w.field("raft_leader_addr", st.LeaderAddr)
	w.field("raft_term", st.Term)
	w.field("raft_commit_index", st.Commit)
	w.field("raft_applied_index", st.Applied)
	w.field("raft_last_batch", st.Last)
	w.field("raft_voters", st.Voters)
	w.field("cluster_id", st.ClusterID)
	w.field("cluster_generation", st.Generation)
	w.field("ready", oneIf(st.Ready))
	w.field("was_ready", oneIf(st.WasReady))
	if reason := st.NotReady(); reason != nil {
		w.field("not_ready", reason.Error())
	}
	w.field("disk_free", st.DiskFree)
	w.field("disk_low", oneIf(st.DiskLow))
	w.field("raft_log_store", st.LogStore)
	w.field("raft_log_writes", st.LogWrites)
	w.field("raft_log_write_p99_usec", st.LogWriteP99.Microseconds())
	w.field("clock_bounded", st.BoundedClock)
	w.field("fast_elections", st.FastElections)
	w.field("silence_elections", st.SilenceElections)
	w.field("silence_timeout_ms", st.SilenceTimeout.Milliseconds())
	w.field("longest_silence_ms", st.LongestSilence.Milliseconds())
	w.field("feature_level", st.WritesEntry)
	w.field("calendar_date_ms", time.Duration(st.Time+st.Offset).Milliseconds())
	w.field("calendar_offset_ms", time.Duration(st.Offset).Milliseconds())
	w.field("calendar_drift_ms", st.Drift.Milliseconds())
	w.field("calendar_drift_known", oneIf(st.DriftKnown))
	w.field("zone_data", st.ZoneData)
	w.field("zone_data_mismatches", st.ZoneMismatches)
}

func infoLimiter(s *Server, w *infoWriter) {
	st := s.svc.Stats()
	w.field("allowed", st.Allowed)
	w.field("denied", st.Denied)
	w.field("denied_local", st.DeniedLocal)
	w.field("regional_admitted", st.Regional.Admitted)
	w.field("regional_unconfirmed_units", st.Regional.UnconfirmedUnits)
	w.field("busy", st.Busy)
	w.field("tryagain", st.TryAgain)
	w.field("indoubt", st.InDoubt)
	w.field("clusterdown", st.ClusterDown)
	w.field("oom", st.OOM)
	w.field("keys", st.Keys)
	w.field("table_bytes", st.TableBytes)
	w.field("rounds", st.Rounds)
	w.field("batch_avg", fmt.Sprintf("%.2f", float64(st.RoundCalls)/float64(max(st.Rounds, 1))))
	durability := "sync" // of this user's calls, unless their policy sets one
	if s.svc.Async(w.client.user()) && s.svc.Status().WritesEntry >= fsm.VersionAsync {
		durability = "async"
	}
	w.field("durability", durability)
	w.field("async_calls", st.Async.Calls)
	w.field("async_waited_calls", st.Async.Waited())
	w.field("async_lost_calls", st.Async.Lost)
	w.field("async_lag_ms", st.Async.Lag.Milliseconds())
	w.field("unrecorded_units", st.Unrecorded)
}

// infoIDs lets a client choose an IDTTL that keeps its user within limits.max_ids.
func infoIDs(s *Server, w *infoWriter) {
	ids, maxTTL := s.svc.IDUsage(w.client.user())
	w.field("user_ids", ids.Count)
	w.field("max_ids", ids.Max)
	w.field("id_ttl_ms", ids.TTL.Milliseconds())
	w.field("max_hold_ms", maxTTL.Milliseconds())
	w.field("request_timeout_ms", (ids.RequestTimeout + time.Millisecond - 1).Milliseconds())
}

func infoCluster(_ *Server, w *infoWriter) {
	w.field("cluster_enabled", oneIf(w.client.mode == Cluster))
}

// infoKeyspace has a line for each namespace that is not empty.
func infoKeyspace(s *Server, w *infoWriter) {
	for _, db := range s.svc.Databases(w.client.user()) {
		w.field(fmt.Sprintf("db%d", db.DB), fmt.Sprintf("keys=%d,expires=%d,avg_ttl=%d", db.Keys, db.Keys-db.Permanent, db.MeanTTLMS))
	}
}

func infoCPU(_ *Server, w *infoWriter) {
	var ru syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &ru) != nil {
		return
	}
	w.field("used_cpu_sys", fmt.Sprintf("%.6f", cpuSeconds(ru.Stime)))
	w.field("used_cpu_user", fmt.Sprintf("%.6f", cpuSeconds(ru.Utime)))
}

func cpuSeconds(t syscall.Timeval) float64 { return float64(t.Sec) + float64(t.Usec)/1e6 }

// human writes a size as Redis does: 895.36K.
func human(n int64) string {
	if n < 1024 {
		return strconv.FormatInt(n, 10) + "B"
	}
	f, unit := float64(n)/1024, 0
	for f >= 1024 && unit < 4 {
		f /= 1024
		unit++
	}
	return fmt.Sprintf("%.2f%c", f, "KMGTP"[unit])
}
