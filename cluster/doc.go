// Package cluster runs one node of a limitd cluster on hashicorp/raft.
// ARCHITECTURE.md explains the design, and FORMAT.md the disk and wire formats.
//
// [Open] checks the data directory and [Node.Start] joins the cluster. The leader
// replicates one batch at a time with [Node.Begin] and [Node.Commit]. Other nodes
// send it their writes with [Node.Forward]. [Node.Touch] reports the cluster time and
// whether the read lease is valid. A node that cannot continue safely calls
// Config.Fatal.
//
// # Parts
//
// A [Node] is made of these parts, which newNode connects:
//
//   - lifecycle: background goroutines and shutdown.
//   - replica: the Raft instance with its stores, state machine and configurations.
//   - leaderState: whether this node may decide as leader.
//   - peerView: the statuses of the other nodes, and who leads.
//   - formatVersions: version negotiation for rolling upgrades.
//   - clusterTime: the leader's clock and the followers' estimate of it.
//   - readLease: whether the local state is recent enough to answer a denial.
//   - proposer: the proposal lock and the start of a leadership.
//   - transfers: leadership transfers.
//   - failover: early elections when a quorum takes the leader for dead.
//   - detector: notices a leader that has fallen silent.
//   - reachability: a transfer when the followers cannot dial the leader.
//   - health: watchdogs, free disk space and calendar drift.
//   - compactor: snapshot scheduling and log retention.
//   - membership: bootstrap, join, promotion and removal.
//   - history: stops a node that a recovery or restore has superseded, and reports two that serve.
//
// The packages under internal provide the clocks, the peer port, the data directory,
// the log store and offline recovery. None of them imports this package.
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
//     the heartbeat timeout must exceed the slowest healthy write (transport.go).
//   - Pipelined replication can hang permanently after a failed append. We send one
//     request per follower at a time (transport.go), and make those to a non-voter longer, so
//     that a distant one keeps up (transport_extend.go).
//   - The leader syncs an entry before it replicates it. We send the request ahead and
//     give Raft the reply when it asks (transport_early.go).
//   - Replication backs off for up to 10 s, even after the follower is back. We report
//     a failure only once the follower answers heartbeats again (transport_retry.go).
//   - Raft keeps and replicates a log that conflicts with the snapshot. We delete such
//     a log at startup and after an install (continuity.go).
//   - The main loop blocks while it receives a snapshot. We abort a stalled transfer
//     when an election starts (transport_snapshot.go).
//   - Compaction can outrun a follower that is installing a snapshot. The leader keeps
//     the log until that follower catches up (compactor.go).
//   - A voter with an outdated configuration rejects a newly promoted candidate, which
//     can leave a quorum without a leader. We bypass that check (replica.go).
//   - A node with an empty log votes for anyone. We start Raft only once the node is
//     known to be a member (membership_bootstrap.go).
//   - A vote is stored in two calls. We write both at once (internal/logstore).
//   - A restarted node forgets the leader whose read lease depends on it. It withholds
//     its vote for one heartbeat timeout (lease.go).
//   - Only a leadership transfer starts an election before the heartbeat timeout. We
//     imitate one, so voters do not protect the old leader's lease (lease_exclusive.go).
//   - A new leader may not have applied earlier entries. It decides only after a
//     barrier and a first batch in the same term (leadership.go).
//   - Raft's leadership transfer rejects writes for as long as the successor hangs, or
//     until a restart. We pause writes and send TimeoutNow ourselves (transfer.go).
//   - TimeoutNow has no term. We add one, and refuse late requests (transfer_order.go).
//   - Raft does not report whether a configuration is committed, nor tell a follower
//     that it was removed (replica_configurations.go, membership_removal.go).
//   - Some futures never complete at shutdown (lifecycle.go).
package cluster
