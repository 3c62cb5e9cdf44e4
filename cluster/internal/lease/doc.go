// Package lease decides when a node may answer from its own state, without a commit.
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
// # Exclusive lease
//
// A firewall or a pause can cause an early election while the old leader runs and has its read
// lease. Denials may be that stale, but reads may not. Safety therefore rests on three rules, which
// apply to every election (exclusive.go):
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
package lease
