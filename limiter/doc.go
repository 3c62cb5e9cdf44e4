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
//     leader's node (forward.go).
//  3. The leader decides the waiting calls in a round and proposes their effects as one entry
//     (leader.go). The answers leave when it is applied.
//
// Every answer says whether the call may have been charged ([Status]). A call that is certainly
// undecided is tried again until its time is over. A follower numbers the batches that it forwards, and
// the leader stores their answers. If a reply is lost, the follower can therefore send the whole batch
// again, and it takes effect once (numbered.go). limitd proxy does the same through [Attempt].
//
// Below feature level 7, a follower resends only the charges that have an ID, which is an idempotency
// key. It sends them only to the next leader, so that the first copy cannot take effect afterwards (failover.go).
//
// The package needs only a [Proposer] and a [Router] of the cluster. FORMAT.md describes the
// frames between nodes and the stored records.
//
// # Terms
//
//   - A task is the calls of one batch while they wait or are decided on the leader.
//   - A round is one pass in which the leader decides tasks in one transaction.
//   - An entry is in flight from when it is proposed until it is applied or has failed.
//   - The proposal lock, called the turn in the code, allows one entry in flight.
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
//   - The backlog is the asynchronous tasks that wait for the open round here. In package regional it
//     is the unconfirmed reports.
//   - To settle a task is to return it with its answers. To settle a hold is to commit or cancel it.
//   - A call's tag names it in traces. A charge's tag names it in a counter.
//
// # Rounds
//
// The leader starts a round when no entry is in flight, and reads the cluster time once for all
// the calls that wait. The round ends early when it has enough effects or has taken
// Config.RoundTime, which is 5 ms in a node. It never splits a MULTI or a script. A round without
// effects proposes nothing, provided that the leader can confirm that it still leads. If an entry
// is rejected, none of its calls was charged, and they are routed again.
//
// # Scheduling
//
// The leader cannot interrupt a call, and a round's replies leave together. It therefore measures
// the calls, and keeps a moving average for each user and kind of call. A kind is one algorithm,
// policy, command or script (schedule.go).
//
//   - Quick charges of one limit are timed in runs of 32. Up to 2 µs of each does not count towards
//     the round's time, because a commit costs more than they do.
//   - Kinds that take 2 ms or more are slow. They get their own rounds, which alternate with the
//     others. Once a slow call has made others wait, that user's slow calls pause for a time that
//     grows with the square of its duration.
//   - When tasks are left over, the next round takes them in the order in which they would finish
//     if time were shared equally between users, and then between their connections.
//   - A full queue refuses the largest task of the user who has queued most, which need not be
//     the newest task (queue.go).
//   - A task that a round has no time for is refused once it has waited for half of the request
//     timeout. No task begins in the last quarter of its time, and a forwarded one ends an eighth
//     early, so that the commit and the reply arrive before the caller gives up.
//
// # Asynchronous calls
//
// Asynchronous calls get early answers (async.go). The leader then has three layers of state, and
// each reads through to those below it:
//
//	open round       asynchronous calls are decided here and answered at once
//	round in flight  proposed, not yet applied
//	table            committed state
//
// A round that has only early answers stays open for Config.AsyncFlush, which is 10 ms by default.
// A caller locks it and decides into it on its own goroutine, at the present cluster time. If the
// lock is taken, the task joins a backlog that one goroutine decides in order (backlog.go). A
// forwarded task joins the queue instead.
//
// The round is proposed sooner if a call has to wait for it. That is a synchronous call, which
// comes through the queue, or an asynchronous one that has reached a bound of guarantee P8 in
// docs/promises.md. The next round opens at once, above the one in flight. If the entry in flight
// fails, the open round is discarded too. Package txn explains how one round reads through another.
//
//   - The limiter keeps the proposal lock until no round is open, so no other entry can come between
//     two rounds. A leadership transfer needs that lock and a stop waits for it, so neither loses an
//     early answer.
//   - A follower announces its stop. If the quorum needs it, the leader stops answering early, and
//     replies to the announcement once the proposal lock is free.
//   - Flushes and administrative commands change more than single records, so no round opens above
//     one that contains them.
//   - While early answers are uncommitted, a synchronous read goes through a round, and so waits
//     for their commit.
//   - An early answer carries a receipt, which its entry also stores. A connection keeps its
//     receipts, so that any later leader can tell WAIT whether they were committed (receipts.go).
//   - Callers fill only half of a round. Tasks that are slow or have waited long go to the queue
//     instead, so that the scheduler still applies under overload.
//   - The goroutine that reads a peer's connection decides only the cheapest asynchronous calls
//     itself, because the scheduler cannot see calls that wait in a socket.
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
