// Package leadership begins a leadership, proposes its entries, and hands it over. These belong together, because
// all of them take the proposal lock.
//
// # Proposing entries
//
// A decision is valid only on the state that it was made on, so only one entry is in flight.
// Begin takes the proposal lock, which the code calls the turn, and Commit releases it once the
// entry is applied or has failed (proposer.go). A new leader waits for a Raft barrier before it
// decides, so that it has applied all earlier entries (takeover.go).
//
// The leader and its followers sync an entry at the same time. Raft itself replicates an entry
// only after the leader's StoreLogs has returned. So the transport sends the same AppendEntries
// request just before that write, to each voter that is idle and has the previous entry. When Raft
// makes the request, the transport returns the follower's reply (transport/early.go).
//
// StoreLogs still returns only after the sync, so the leader commits nothing, and records no log
// position, that is not on its own disk. A follower has at most one such request in flight, and
// the read lease counts from when the request really left. A leader that crashes before its sync
// may be one entry behind its followers. It cannot lead that term again, so the next leader commits
// or discards the entry like any other.
//
// # Leadership transfers
//
// The leader first waits for a new acknowledgement from the successor, and for the end of its exclusive
// lease, which would delay the successor. It keeps deciding meanwhile.
// It then tells all members to hold their calls, stops deciding, lets the successor catch up, and
// sends it Raft's TimeoutNow request. If the successor falls silent or starts no election, the
// leader resumes (transfer.go).
package leadership
