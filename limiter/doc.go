// Package limiter routes calls to the leader and batches them into Raft entries. What a call
// means is decided in limiter/internal/engine and the packages beside it, whose types this package
// re-exports.
//
// A connection hands over a batch of calls, to be decided and answered in order.
// [Limiter.Do] takes it through three stages:
//
//  1. Calls at the front that the applied state already denies are answered locally, while the
//     node has a read lease. The leader answers reads that way too, while it also has the
//     exclusive lease: proof that no other node leads.
//  2. The rest goes to the leader in one piece: into the queue here, or as one frame to the
//     leader's node (package forward).
//  3. The leader decides the waiting calls in a round and proposes their effects as one entry
//     (package rounds). The answers leave when it is applied.
//
// Every answer says whether the call may have been charged ([Status]). A call that is certainly
// undecided is tried again until its time is over. A numbered batch is also resent after a lost reply,
// and takes effect once.
//
// [Cluster] is all that the package uses of Raft. FORMAT.md describes the
// frames between nodes and the stored records.
//
// # Terms
//
//   - The fence is the index of the last entry that returned capacity through this node. The node
//     denies nothing locally until it has applied that entry.
//   - An early answer is one that is sent before the call's entry is committed.
//
// Some exported names differ from the terms of ARCHITECTURE.md:
//
//	Chunk         a batch
//	fsm.Turn      an entry header
//	Router.Touch  the read lease
//	fsm.Void      a rejected entry
//	Ident         a subkey
//
// A few words mean different things in different packages:
//
//   - A receipt names the round of an early answer here. In algo it identifies a charge for its refund.
//   - A call's tag names it in traces. A charge's tag names it in a counter.
//
// # Regional reports
//
// A non-voter admits checks of a regional policy in stage 1, and the engine queues a report of
// each admission. This package sends the reports to the leader in numbered batches (regional.go).
// After any failure it sends all unacknowledged reports again, and the leader skips those that it
// has recorded.
//
// A forwarded call must not overtake a report that affects it, so it waits for the reports that
// share a key or an ID with it. An administrative command waits for all reports.
//
// # Work outside rounds
//
//   - Each node compiles a new policy document in the background, and caches it by its hash
//     (documents.go). The caller's goroutine normalises a check's attributes and matches its rules.
//     The round repeats that only if the document has changed meanwhile.
//   - The leader scans for overdue holds under on_expiry = "charge" (expiry.go). It charges each in
//     a round, which checks again that the hold is still unsettled.
//   - Each node hands a published message to its own subscribers when the message's entry has taken
//     effect ([Limiter.Broker]).
//   - [Offline] runs rounds on a private table, for "limitd simulate --policy" and for policies with
//     on_error = "local".
package limiter
