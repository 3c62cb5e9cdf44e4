// Package check decides policy checks, and keeps holds and refunds.
//
// A [Checker] runs a check in two passes over the rules that match, under one version of the
// document. The first pass only reads, so a denial writes nothing and any node can make it. The
// second charges and reserves. The exception is a cost that is recorded even if the call is
// denied, which needs a round.
//
// [Holds] does what follows a reservation or a check: it commits, cancels, renews and refunds.
//
// # Terms
//
//   - A step is one matching rule; package rule decides it.
//   - A hold sets units aside until its work is done. It is a record under its name, plus a share in
//     the held units of each limit. To settle it is to commit, cancel or renew it.
//   - A claim is what a hold stores about one step. The document can change before the commit, so a
//     claim has all that is needed to charge it.
//   - A hold is live until it expires or is settled. It is then kept for limits.id_ttl, so that its
//     name stays in use and a late commit is still charged. Under on_expiry = "charge" it is kept
//     until it is settled, and the leader charges it when it is due. From feature level 7 such a hold is
//     lasting: its units stay set aside until then.
//   - A stored check is the answer of a check under its ID, with what a refund needs. Until its hold
//     is committed, it has not paid in full, so the hold decides what a retry gets. It has lapsed if
//     that hold is forgotten without a commit.
//   - To book a call is to post its units to the totals and to store its ID, together. That happens
//     where it is admitted or committed. Units that find no room are counted as unrecorded.
//   - A commit overruns if it charges more than was held. Package ledger uses the word for a charge
//     that is forced past the allowance and the credits.
//   - A check is overdrawn if its steps share a counter, and fit one by one but not together.
package check
