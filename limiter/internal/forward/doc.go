// Package forward takes calls to the leader, on this node or another, so that each takes effect at most once.
//
// A call that certainly had no effect is routed again until its deadline (retry.go), except in an outage
// (outage.go). A call whose reply is lost is in doubt, and what happens then depends on who has numbered its batch:
//
//   - A follower numbers the batches that it forwards, and the leader stores their answers. The follower
//     can therefore send the whole batch again (numbered.go). Package slot has the leader's side.
//   - limitd proxy numbers its batches itself, so that it can also resend them through another node (attempt.go).
//   - Below feature level 7, nothing is numbered. A follower resends only the charges that have an ID,
//     which is an idempotency key. It sends them only to the next leader, so that the first copy cannot
//     take effect afterwards (unnumbered.go).
//
// # Terms
//
//   - A slot is a random name under which a sender numbers its batches. It has one batch under way at a time.
//   - A copy is one transmission of a batch.
//   - A receipt names the round of an early answer, so that WAIT can ask whether that was committed.
//
// Package limiter exports [Attempt] and [Receipts]. What only it needs of them are functions, because
// methods would become part of its public API.
package forward
