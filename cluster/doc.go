// Package cluster runs one node of a limitd cluster on hashicorp/raft.
// ARCHITECTURE.md has the central ideas, and FORMAT.md the disk and wire formats.
//
// [Open] checks the data directory and [Node.Start] joins the cluster. The leader
// replicates one entry at a time with [Node.Begin] and [Node.Commit]. Other nodes
// send it their writes with [Node.Forward]. [Node.Touch] reports the cluster time and
// whether the read lease is valid. A node that cannot continue safely calls
// Config.Fatal.
//
// # Parts
//
// A [Node] is made of the packages under internal, which newNode connects. Each explains its own
// mechanisms, and imports only those that are listed after it:
//
//   - membership: bootstrap, discovery, joins, votes, removals and recovery.
//   - failover: detects a dead, silent, slow or unreachable leader.
//   - leadership: begins a leadership, proposes entries, and hands over.
//   - lease: when a node may answer from its own state.
//   - formats: the feature level, for rolling upgrades.
//   - peerview: the statuses of the other nodes.
//   - replica: the Raft instance with its stores and configurations.
//   - transport: Raft's requests.
//   - env and reconfig: what all parts share.
//
// The others provide cluster time, the clocks, the peer port, the data directory, the log store, the
// choice of voters and offline recovery. Two parts stay here: the watchdogs (health.go) and the snapshot
// schedule (compactor.go). The node's loops call each of their steps, so a border would export most of them.
//
// # Cluster time
//
// Package [limitd/cluster/internal/clustertime] explains the clock, and why a failover cannot refill a
// bucket. An idle leader writes an empty entry every 5 s, and when a follower returns. This tells the
// followers the time, and tests the disk.
//
// The date, which calendar limits use, is cluster time plus a replicated offset.
//
// # Failures
//
// Packages return errors instead of exiting. After a failed sync, a corrupt entry or divergence,
// this one calls Config.Fatal, and the process exits with code 3 without writing again. A leader
// with a stalled write stops sending heartbeats and transfers leadership. It still answers pings,
// so it does not count as silent (health.go).
//
// The log must continue the snapshot. A log from another history is deleted, and one with a gap is
// refused (continuity.go). Package logstore detects files that are corrupt or out of date.
//
// # Pitfalls of hashicorp/raft
//
// The library is used unmodified. Check these workarounds when upgrading it:
//
//   - Raft trusts its stores. We checksum them, detect stale copies, and stop using
//     them after the first failure (internal/logstore).
//   - Heartbeats continue while the main loop waits for a stalled disk. Such a leader
//     stops sending and transfers leadership without the main loop (health.go).
//   - The heartbeat fast path changes the term outside the main loop. We disable it, so
//     the heartbeat timeout must exceed the slowest healthy write (internal/transport/transport.go).
//   - Pipelined replication can hang permanently after a failed append. We send one
//     request per follower at a time (internal/transport/transport.go). Its 8 entries are too few at a distance,
//     so we make the requests to a non-voter longer (transport_extend.go).
//   - The leader syncs an entry before it replicates it. We send the request ahead and
//     give Raft the reply when it asks (internal/transport/early.go).
//   - Replication backs off for up to 10 s, even after the follower is back. We report
//     a failure only once the follower answers heartbeats again (internal/transport/retry.go).
//   - Raft keeps and replicates a log that conflicts with the snapshot. We delete such
//     a log at startup and after an install (continuity.go).
//   - The main loop blocks while it receives a snapshot. We abort a stalled transfer
//     when an election starts (internal/transport/snapshot.go).
//   - Compaction can outrun a follower that is installing a snapshot. The leader keeps
//     the log until that follower catches up (compactor.go).
//   - A voter with an outdated configuration rejects a newly promoted candidate, which
//     can leave a quorum without a leader. We bypass that check (internal/replica/replica.go).
//   - A node with an empty log votes for anyone. We start Raft only once the node is
//     known to be a member (internal/membership/bootstrap.go).
//   - A vote is stored in two calls. We write both at once (internal/logstore).
//   - A restarted node forgets the leader whose read lease depends on it. It withholds
//     its vote for one heartbeat timeout (internal/lease/lease.go).
//   - A candidate asks each voter once in an election timeout. We repeat a pre-vote
//     until the voter can answer it (internal/transport/transport.go).
//   - Only a leadership transfer starts an election before the heartbeat timeout. We
//     imitate one, so voters do not protect the old leader's lease (internal/lease/doc.go).
//   - Requests and votes have no field for a lease. We use two deprecated ones, and
//     test that Raft ignores them (internal/lease/raft_test.go).
//   - A new leader may not have applied earlier entries. It decides only after a
//     barrier and a first batch in the same term (internal/leadership/takeover.go).
//   - Raft's leadership transfer rejects writes for as long as the successor hangs, or
//     until a restart. We pause writes and send TimeoutNow ourselves (internal/leadership/transfer.go).
//   - TimeoutNow has no term. We add one, and refuse late requests (internal/leadership/transfer_order.go).
//   - Raft does not report whether a configuration is committed, nor tell a follower
//     that it was removed (internal/replica/configurations.go, internal/membership/removal.go).
//   - Some futures never complete at shutdown (internal/env/lifecycle.go).
package cluster
