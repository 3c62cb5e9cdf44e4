// Package listing shows what is stored: usage, totals, overrides, bans and holds, and how a policy
// would treat a call. It never writes.
//
// Most listings read one node's applied state outside rounds, so that they delay no call. A long
// one is read in pages.
//
// # Terms
//
//   - A cursor says where the next page begins. It is 0 for the first page, and 0 again after the last.
//   - A row of usage is one key under one limit in one period. A row of the current period comes from
//     the counter, and that of a closed period from its total.
//   - An outlook is how a rule would deny the cheapest call of a caller.
package listing

import (
	"slices"

	"limitd/internal/policy"
	"limitd/limiter/internal/ban"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
)

// Lister reads a transaction.
type Lister struct {
	tx        *state.Tx
	counters  *counter.Counters
	ledger    *ledger.Ledger
	documents *document.Store
	bans      *ban.List
	rules     *rule.Rules
}

// New returns the lister of a transaction.
func New(p check.Parts) Lister {
	return Lister{tx: p.Tx, counters: p.Counters, ledger: p.Ledger, documents: p.Documents, bans: p.Bans, rules: p.Rules}
}

// compiledDocument returns the document in force, and waits if that is being compiled.
func (ls *Lister) compiledDocument() *policy.Document {
	ls.documents.Patience = document.UntilCompiled
	return ls.documents.Current().Document
}

// Bans returns a page of the bans of all policies, and the next cursor.
func (ls *Lister) Bans(cursor uint64) ([]ban.Ban, uint64) { return ls.bans.Page(cursor) }

// BansOn returns the bans of all policies that match one of the attributes.
func (ls *Lister) BansOn(attrs []policy.Attr) []ban.Ban {
	return ls.bans.On(ls.compiledDocument(), attrs)
}

// TotalKeys returns a page of the keys that have totals, and the next cursor.
func (ls *Lister) TotalKeys(cursor uint64) (keys [][]byte, next uint64) {
	hasTotal := func(s ledger.Series) bool {
		return slices.ContainsFunc(s.Totals, func(t ledger.Total) bool { return !t.MarksOnly })
	}
	next = ls.tx.Scan(record.TotalSpace, cursor, state.PageKeys, func(key []byte) {
		if slices.ContainsFunc(ls.ledger.Totals(key), hasTotal) {
			keys = append(keys, key)
		}
	})
	return keys, next
}
