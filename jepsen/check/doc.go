// Package check decides whether a fault-test run kept limitd's guarantees (jepsen/SPECIFICATION.md). It
// reads only the run's files. It does not know which binary ran or whether a defect was planted.
//
// [Run] loads the files, joins them into one value, the evidence, and gives that to each checker.
// Package model says what a limiter must answer, and shares no code with the real one. All
// arithmetic is in integers, and times are in nanoseconds unless a comment says otherwise.
//
// # What clients saw
//
// The history, history.jsonl, lists the clients' commands and the faults (jepsen/history/FORMAT.md).
//
//   - An operation is one command of a client. Its outcome is ok (answered, perhaps with a denial),
//     fail (certainly not charged) or info (in doubt: it may take effect at any later time).
//   - A tag is an operation's unique number, which the nodes copy into their traces.
//   - An ID is an idempotency key. A client's retry has the same ID and a new tag. It is a repeat
//     if it gets the stored answer of the first call.
//   - A record is the state of a key under one algorithm and period. A bucket (CL.THROTTLE, gcra,
//     token, leaky) refills continuously. A counter (fixed, sliding, log) counts units in a window.
//   - A part is one limit of a command, with its record and cost. Only RL.TAKEALL has several.
//   - Refunds, resets (DEL) and flushes free capacity. They and admissions are writes.
//
// # What nodes did
//
// Each node writes a trace, whose lines are called rows (trace/FORMAT.md). One trace covers all
// processes of the node: each restart begins a new one.
//
//   - A call is an operation as a node traced it. A decision is a call with its answer. A charge,
//     peek or refund on one limit is traced as a take, and RL.TAKEALL as a takeall.
//   - A round is a batch of calls that a leader decides together. It proposes their effects, the
//     changes to records, as one log entry. The round and the entry have the same digest. A
//     read-only round proposes nothing.
//   - The base of a round is the entry whose state it was decided on. An entry takes effect only if
//     no other has since its base. Otherwise every node rejects it, and traces it as void.
//   - A chain hash identifies a state together with all entries that led to it.
//   - The lineage is the sequence of entries that led to the cluster's final state. An entry that
//     took effect on some node and is not in the lineage is forked.
//   - A round and its decisions are agreed if its entry is in the lineage, or if it is read-only.
//     The agreed order is that of the lineage, with each read-only round after its base.
//   - A local answer is one that a node gives from its own memory, without a round. Messages and
//     figures say that the node answered "alone".
//   - An early answer is one that the leader gives to an asynchronous call before the commit. It is
//     lost if it does not become an agreed decision, and so is the operation that received it.
//     A write that was answered early is pending until the leader learns the outcome of its round.
//   - A node may resend a call, so one tag can have several decisions, called copies. A surplus
//     copy changes nothing and comes after the one whose answer the client got. Nodes number the
//     batches that they resend, so that only one copy takes effect.
//
// # Time and health
//
//   - Harness time is the clients' clock. It starts at 0, and the history uses it.
//   - Boot time is a node's CLOCK_BOOTTIME. Each row has the boot time at which it was written.
//   - Cluster time is the clock of the limits. Each decision has one, called At.
//   - A healthy majority is a majority of the voters that run, have working disks, are all linked
//     to each other, and are linked to no other such voter. It is read from health.jsonl, in which
//     the harness records what it has done to nodes and links.
//
// The offsets between the clocks are known only within bounds (clock.go). A checker uses the bound
// that favours the system, so that uncertainty causes no false alarm. A run whose bounds are missing or
// wide does not pass.
//
// In formulas, T is a bucket's time per unit, W a counter's period, and H the heartbeat timeout. P1 to
// P10 are the guarantees.
//
// # Checkers
//
// Each checker is a function checkX. Its comment gives the property, why a correct system has it,
// the evidence that it trusts, and what it skips. The file is named after the checker.
//
//	gates                the run did enough to deserve a verdict
//	logs                 no node panicked, raced or diverged
//	clocks               the nodes' clocks can be related to the clients' clock
//	replicas             all nodes applied the same entries
//	durability           acknowledged changes are in the final state
//	all-or-none          a call charges all of its limits or none
//	ids                  an ID is charged once and refunded once
//	in-doubt             an operation takes effect at most once, and never if it failed
//	monotone             cluster time neither goes back nor jumps
//	witness              decisions, effects and replies match the model, in the agreed order
//	over-admission       admissions stay within the limit, in cluster time
//	over-admission-wall  the same in harness time, from the replies
//	retry-after          the wait of a denial is exact
//	local-denials        local answers are right, and recent enough
//	porcupine            sampled keys are linearizable
//	availability         a healthy majority serves, and any node answers in time
//
// Some runs add the checkers in async.go, proxy.go and invariants.go. Regional and recovery runs
// have their own selection (regional.go, recovery.go).
//
// Trust between the checkers is not circular. Over-admission-wall and porcupine's first model rest
// on what clients saw. Replicas, durability and in-doubt verify the entries in the traces, and
// monotone verifies their order and times. Witness, over-admission and retry-after rely on those.
//
// # Figures and gates
//
// A figure is a count that describes the run. A gate, in run.json, is the minimum for a figure.
//
//	operations, ok, fail, info       operations, in all and by outcome
//	admitted, denied                 answered charges
//	allowed_percent, denied_percent  the same, as shares of their sum
//	refunds, resets, lists           answered refunds, resets and flushes, and RL.LIST
//	of_limits, of_several            answers under limit expressions; those of RL.TAKEALL
//	with_id, of_calendars            answers under an ID; under a calendar limit
//	turned_over                      calendar windows that ended between two charges
//	keys                             distinct keys
//	answered_alone, denied_alone     local answers; the denials among them
//	early, lost                      early answers; the lost charges among them
//	rounds, entries, void            rounds; entries in the lineage; rows of rejected entries
//	starts, leader_changes           processes started; terms with a round, less one
//	restored, installed              snapshots loaded; those not loaded at a start
//	resends, late_copies             with limitd proxy: batches resent; first copies delayed
//	recalled                         with limitd proxy: calls answered from a batch's stored answers
//	contested                        in a recovery run: faults that would have exposed two clusters
package check
