// Package rounds is the leader's loop. It queues calls, has the engine decide them in rounds, proposes
// the effects of each round as one entry, and answers the calls once that is applied.
//
// Calls enter through [Loop.Decide] or a [Group] on this node, or through [Loop.Serve] from another. The loop
// never retries: it returns the calls that certainly had no effect, and their sender routes them again.
//
// # Terms
//
//   - A task is the calls of one batch while they wait or are decided on the leader.
//   - A round is one pass in which the leader decides tasks in one transaction.
//   - An entry is in flight from when it is proposed until it is applied or has failed.
//   - The proposal lock allows one entry in flight. An fsm.Turn is the header of that entry.
//   - An early answer is one that is sent before the call's entry is committed.
//   - The backlog is the asynchronous tasks that wait for the open round.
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
//     others. Once a slow call has made another user wait, its user's slow calls pause for a time that
//     grows with the square of its duration. They pause for the same user's calls only in a flood:
//     when more of them wait than could run within the request timeout.
//   - When tasks have waited long and commits are slow, a round may take up to four times as long.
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
// jepsen/SPECIFICATION.md. The next round opens at once, above the one in flight. If the entry in flight
// fails, the open round is discarded too. Package txn explains how one round reads through another.
//
//   - The loop keeps the proposal lock until no round is open, so no other entry can come between
//     two rounds. A leadership transfer needs that lock and a stop waits for it, so neither loses an
//     early answer.
//   - A follower announces its stop. If the quorum needs it, the leader stops answering early, and
//     replies to the announcement once the proposal lock is free.
//   - Flushes and administrative commands change more than single records, so no round opens above
//     one that contains them.
//   - While early answers are uncommitted, a synchronous read goes through a round, and so waits
//     for their commit.
//   - An early answer carries a receipt, which its entry also stores. A connection keeps its
//     receipts, so that any later leader can tell WAIT whether they were committed.
//   - Callers fill only half of a round. Tasks that are slow or have waited long go to the queue
//     instead, so that the scheduler still applies under overload.
//   - The goroutine that reads a peer's connection decides only the cheapest asynchronous calls
//     itself, because the scheduler cannot see calls that wait in a socket.
package rounds
