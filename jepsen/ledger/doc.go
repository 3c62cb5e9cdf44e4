// Package ledger checks the invariants of docs/billing-reference.md on three nodes, over months of cluster time.
//
// A seed chooses the policies and a sequence of steps: checks, holds, refunds, credits, overrides,
// adjustments, purges, policy edits, idle time, leader changes and full memory. Each step is sent
// over RESP to a random node and entered in a model. After each step the audit compares the
// cluster's totals, credits, remaining units and events with the model.
//
// The model is written from the manual. It must not import the engine, its records or package algo,
// because it would then share their mistakes.
//
//	calendar.go  regular billing periods
//	periods.go   the properties of periods after a change of the billing day
//	policy.go    policy documents
//	books.go     the model of one key: counters, totals and grants
//	calls.go     the steps of an application
//	holds.go     commits and cancellations
//	expiry.go    holds that are charged on expiry
//	admin.go     the steps of an operator
//	memory.go    full memory
//	audit.go     the comparison
//	export.go    a billing system, whose exports must add up
//	run.go       the loop, the clock and the connections
package ledger
