// Package limiter routes calls to the leader and batches them into Raft entries. What a call
// means is decided in limiter/internal/engine, whose types this package re-exports.
//
// A connection hands over a batch of calls, to be decided and answered in order.
// [Limiter.Do] takes it through three stages:
//
//  1. Calls at the front that the applied state already denies are answered locally, while the
//     node has a read lease. The leader answers reads that way too.
//  2. The rest goes to the leader in one piece: into the queue here, or as one frame to the
//     leader's node (forward.go).
//  3. The leader decides the waiting calls in a round and proposes their effects as one entry
//     (leader.go, schedule.go). The answers leave when it is applied. One entry is in flight.
//     Asynchronous calls are decided into an open round at once, and answered early (async.go).
//
// Every answer says whether the call may have been charged ([Status]). A call that is certainly
// undecided is tried again until its time is over. One that was proposed is sent again only if
// it has an ID, and only to the next leader (failover.go).
//
// The package needs only a [Proposer] and a [Router] of the cluster. FORMAT.md describes the
// frames between nodes and the stored records.
//
// Some exported names differ from the terms of ARCHITECTURE.md:
//
//	Chunk         a batch
//	fsm.Turn      an entry header
//	Router.Touch  the read lease
//	fsm.Void      a rejected entry
//	Ident         a subkey
package limiter
