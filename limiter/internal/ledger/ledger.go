// Package ledger keeps what callers are billed for: periods, totals, credits and overruns. It knows
// no calls. The engine decides what to post, and rolls the transaction back after an error.
//
// Every charge of a rule's limit goes through its account, which widens the rule's one fixed limit
// by the key's credits. Totals are stored apart from the counters, but change in the same entry.
//
// # Terms
//
//   - An account is one key of a rule during one charge.
//   - A total is the units of one key in one period of one calendar limit. It is stored under the
//     period's end and the limit's subkey, and outlasts the counter.
//   - A bill names the totals that a charge adds to. Posting adds to them.
//   - The allowance is what a fixed limit admits by itself. A grant adds credits to it, and a
//     balance is the limit together with its key's grants.
//   - An overrun is a charge that was forced past both. A key's excess lists its overruns.
//   - A trial is a rule of a budget that is not enforced for the key. It has its own counters,
//     but posts to the budget's totals.
//   - A total is tentative if an adjustment or a trial has opened it. No counter follows its period.
//     The first charge to the counter confirms it: it gets the counter's end and limit but keeps
//     its start, so its period can be unusually short or long.
//   - A mark is the highest share of a limit that has had its event. It is stored in the period's
//     total, which is MarksOnly and not listed if nothing is posted to it. Under a rule with bill,
//     such totals also keep the periods of the other billing cycles. They expire with their period
//     unless keep rises, which extends them like any total.
//
// # Invariants
//
// Package jepsen/ledger checks these against a model.
//
//   - A total is the units posted, less refunds, plus adjustments, and never below 0. Credits have
//     paid for no more than that.
//   - The periods of one limit never overlap. Those of a billing cycle follow from the last total,
//     not from the counter, which a reset removes.
//   - An adjustment does not create a total that may have expired or been purged.
//   - A unit is paid by the allowance or by a grant, never by both. The counter holds only what the
//     allowance paid for and what was forced past both.
//   - A record that exists can always be written, so only a new total or grant can lack room.
//   - A refund leaves no more room than if the call had not been made. The exceptions are credits that
//     later calls have spent, for which allowance comes back, and overruns beyond maxOverruns.
package ledger

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/state"
)

const (
	// MaxTotal is where a total saturates.
	MaxTotal = 1 << 62

	usedIDTTL = int64(30 * 24 * time.Hour) // for which an ID outlives its grant or total
)

// Ledger is the billing records in a transaction.
type Ledger struct {
	tx       *state.Tx
	counters *counter.Counters
	subkey   []byte // memory for that of a total
}

// New returns the ledger of tx, whose counters are given.
func New(tx *state.Tx, counters *counter.Counters) Ledger {
	return Ledger{tx: tx, counters: counters}
}

// Options say how a call's charges are recorded.
type Options struct {
	Class      state.Class
	Refundable bool // note in the account what a refund needs
}

// digestOfUse tells apart what is granted or adjusted under one ID.
func digestOfUse(key []byte, units int64) [16]byte {
	sum := sha256.Sum256(binary.AppendVarint(slices.Clone(key), units))
	return [16]byte(sum[:])
}
