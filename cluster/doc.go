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
// A [Node] is made of these parts, which newNode connects:
//
//   - lifecycle: background goroutines and shutdown.
//   - replica: the Raft instance with its stores, state machine and configurations.
//   - leaderState: whether this node may decide as leader.
//   - peerView: the statuses of the other nodes, and who leads.
//   - formatVersions: version negotiation for rolling upgrades.
//   - voterClocks: reads the other voters' clocks.
//   - readLease: whether the local state is recent enough to answer a denial.
//   - proposer: the proposal lock and the start of a leadership.
//   - transfers: leadership transfers.
//   - failover: early elections when a quorum takes the leader for dead.
//   - detector: notices a leader that has fallen silent.
//   - outage: for how long this node has had no working leader.
//   - roundTrips: a voter's pings, which show a leader that answers late or not at all.
//   - reachability: a transfer when the followers cannot dial the leader.
//   - slowLeader: a transfer when the leader is much slower than a majority.
//   - health: watchdogs, free disk space and calendar drift.
//   - compactor: snapshot scheduling and log retention.
//   - membership: bootstrap, discovery, join, promotion and removal.
//   - history: stops a node that a recovery or restore has superseded, and reports two that serve.
//
// The packages under internal provide the clocks, the peer port, the data directory,
// the log store, the choice of voters and offline recovery. None of them imports this package.
//
// # Proposing entries
//
// A decision is valid only on the state that it was made on, so only one entry is in flight.
// Begin takes the proposal lock, which the code calls the turn, and Commit releases it once the
// entry is applied or has failed (proposer.go). A new leader waits for a Raft barrier before it
// decides, so that it has applied all earlier entries (leadership.go).
//
// The leader and its followers sync an entry at the same time. Raft itself replicates an entry
// only after the leader's StoreLogs has returned. So the transport sends the same AppendEntries
// request just before that write, to each voter that is idle and has the previous entry. When Raft
// makes the request, the transport returns the follower's reply (transport_early.go).
//
// StoreLogs still returns only after the sync, so the leader commits nothing, and records no log
// position, that is not on its own disk. A follower has at most one such request in flight, and
// the read lease counts from when the request really left. A leader that crashes before its sync
// may be one entry behind its followers. It cannot lead that term again, so the next leader commits
// or discards the entry like any other.
//
// # Read lease
//
// A node that has the read lease may answer denials from its own state. The code also calls such a
// node "in touch" (lease.go).
//
//   - The leader has the lease while a quorum has acknowledged requests that it sent less than one
//     heartbeat timeout ago.
//   - A follower has it while it has applied the commit index of a leader's request that is as
//     recent. Contact alone is not enough, because TCP delivers old requests after a partition. A
//     request is known to be recent if it followed a recent reply on its connection.
//   - A restarted node grants no vote for one heartbeat timeout, since a lease may still count on it.
//
// # Early elections
//
// An early election replaces a dead leader before Raft's heartbeat timeout (failover.go). A follower
// whose leader has closed all Raft connections redials it. If that is refused, the follower holds
// calls back and asks the voters what they see. If a quorum has lost the leader, they stand for
// election one after another, longest log first, as if the leader had transferred leadership.
//
// A lost machine closes no connection. So each follower also measures the leader's silence, and
// asks the voters in the same way after Config.SilenceTimeout (silence.go).
//
//   - Any Raft request is a sign of life. Those stop while a disk is slow, so a follower that misses
//     them pings the leader. Pings have their own connection, and the goroutine that reads it
//     answers them.
//   - The follower checks twelve times in each timeout. If a check is late, the follower itself was
//     paused, and that time does not count.
//   - If the suspected leader answers again without having restarted, the alarm was false, and the
//     follower doubles its timeout for a while.
//   - When the leader changes and the old one answers no ping, the follower ends the calls that wait
//     for its reply or for a connection to it. They would otherwise wait for their timeout.
//
// # Exclusive lease
//
// A firewall or a pause can cause an early election while the old leader runs and has its read
// lease. Denials may be that stale, but reads may not. Safety therefore rests on three rules, which
// apply to every election (lease_exclusive.go):
//
//   - Reads, answers before the commit, and rounds without effects need the exclusive lease. The
//     leader has it while a quorum has acknowledged requests sent in the last 75 ms. Without it,
//     those calls wait for the next acknowledgements.
//   - A new leader decides nothing for that long. This includes a transfer, whose request can arrive
//     after its sender has given up, restarted or been elected again.
//   - A leader without a read lease sends no commit index, so it cannot renew a follower's lease.
//
// Below feature level 3, a member may run a release that does not wait. There are no early
// elections then, and the leader confirms each read with new acknowledgements.
//
// # Cluster time
//
// Package [limitd/cluster/internal/clustertime] explains the clock, and why a failover cannot refill a
// bucket. An idle leader writes an empty entry every 5 s, and when a follower returns. This tells the
// followers the time, and tests the disk.
//
// The date, which calendar limits use, is cluster time plus a replicated offset.
//
// # Membership
//
// A Raft ID is the node's name plus a random part that is created with its data directory. Both
// ends of a peer connection check it, along with the cluster's ID and its generation, which each
// recovery raises. A wiped node therefore cannot vote as its former self. A node with an empty log
// does not start Raft until it is known to be a member (membership_bootstrap.go).
//
// A node joins as a non-voter, because an empty voter would already count towards the quorum. It
// stores whether it is to become a voter, so that any later leader can promote it and a demoted
// node stays demoted (membership_intent.go). The leader makes one change at a time, and only if a
// quorum would remain reachable.
//
// Raft does not notify a removed follower. So a node asks its peers, and stops when one that it
// knows shows a newer committed configuration without it (membership_removal.go).
//
// With Config.AutoJoin, which --peers sets, an empty node that finds a cluster asks the leader over
// the peer port to add it. If it has a member's name, the leader removes that member first, but
// only after finding the empty node at the member's address (membership_auto.go).
//
// Changing a member's address needs a quorum, which is lacking after most members have moved. So a
// node that misses a member also looks for its Raft ID at the configured addresses, and uses the one
// where it answers. The member sees that in the node's status, and registers its new address. Raft's
// connections are pooled by member and address, and the handshake checks the member, so nodes can
// exchange addresses safely (addressbook.go).
//
// # Nodes that come and go
//
// With Config.Discover, an empty node joins the cluster that it finds under a name (discovery.go), and
// only [Node.Init] starts one (discovery_init.go).
//
// With Config.Voters, the leader moves votes between the members of a replicated pool, whose
// non-voters are called spares (membership_pool.go). A node enters the pool before it is added, and
// each step follows from the present state alone, so a crash between two changes loses nothing. A
// stopping node says so in its status, and runs on until the leader has moved its vote
// (membership_retire.go).
//
// # Leadership transfers
//
// The leader first waits for a new acknowledgement from the successor, and keeps deciding meanwhile.
// It then tells all members to hold their calls, stops deciding, lets the successor catch up, and
// sends it Raft's TimeoutNow request. If the successor falls silent or starts no election, the
// leader resumes (transfer.go).
//
// Raft runs on connections that the leader dials, but calls are forwarded on those that followers
// dial. So each node's status lists the members that it cannot dial. The leader transfers leadership
// if, in two polls in a row, at least two voters list it and the rest are no quorum. The successor
// must have links in both directions to a quorum, so that it has no reason to hand over again
// (reachability.go).
//
// A leader also hands over when it is much slower than a majority (slowleader.go). Each node times its
// own syncs. A node cannot see its own pauses or lost packets, so the followers time those with pings
// (roundtrips.go). Both results travel in the status.
//
// # After a recovery or restore
//
// [Recover] works on a stopped node. [Node.Recover] has a running one restart for that (recover.go).
//
// Former members cannot write to a recovered cluster, because it has a later generation. But they
// could elect a leader of their own. So a starting node first asks the members' addresses, in a
// call that names no cluster (history.go).
//
// The node is superseded, and stops for good, if it finds a later generation or a cluster that was
// restored from its own. That does not apply if a peer from its own side has a leader, or has had
// one during the conflict. The node keeps asking until it hears of such a leader. After that it
// only reports the conflict, because the recovery may be the mistake.
//
// A node that was itself restored or recovered refuses its first start if it finds another such node
// of the same origin.
//
// # Upgrades
//
// Members report the newest entry version that they read. The leader adopts a version when all
// members read it, and from version 3 on never goes back. This is the feature level, which also
// decides which record layouts, forwarded frames and operations may be used. A node that meets a
// newer format than it reads stops (versions.go).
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
//     the heartbeat timeout must exceed the slowest healthy write (transport.go).
//   - Pipelined replication can hang permanently after a failed append. We send one
//     request per follower at a time (transport.go). Its 8 entries are too few at a distance,
//     so we make the requests to a non-voter longer (transport_extend.go).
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
//   - A candidate asks each voter once in an election timeout. We repeat a pre-vote
//     until the voter can answer it (transport.go).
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
