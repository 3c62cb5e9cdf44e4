// Package failover detects a leader that is dead, silent, slow or unreachable, and has it replaced. A mistake here
// costs an election, but never safety, which rests on package lease.
//
// # Early elections
//
// An early election replaces a dead leader before Raft's heartbeat timeout (elections.go). A follower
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
// # A leader that serves badly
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
package failover
