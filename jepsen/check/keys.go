package check

import (
	"cmp"
	"fmt"
	"slices"

	"limitd/jepsen/check/model"
)

// key names a key in a namespace, which Redis calls a database.
type key struct {
	ns   uint8
	name string // encoded as in the traces
}

func (k key) String() string {
	if k.ns == 0 {
		return k.name
	}
	return fmt.Sprintf("%d/%s", k.ns, k.name)
}

// throttleKind is the kind of CL.THROTTLE's record. A kind is an algorithm with its period.
var throttleKind = model.Identity{Algorithm: model.Throttle}

// record returns the key's record of a kind.
func (k key) record(kind model.Identity) model.Record {
	return model.Record{NS: k.ns, Key: k.name, Kind: kind}
}

// keyOf returns the key that a record belongs to.
func keyOf(r model.Record) key { return key{r.NS, r.Key} }

// appendUnique appends k unless keys already has it.
func appendUnique(keys []key, k key) []key {
	if slices.Contains(keys, k) {
		return keys
	}
	return append(keys, k)
}

func compareKeys(a, b key) int {
	return cmp.Or(cmp.Compare(a.ns, b.ns), cmp.Compare(a.name, b.name))
}

func compareRecords(a, b model.Record) int {
	return cmp.Or(
		compareKeys(keyOf(a), keyOf(b)),
		cmp.Compare(a.Kind.Algorithm, b.Kind.Algorithm),
		cmp.Compare(a.Kind.Period, b.Kind.Period),
		cmp.Compare(a.Kind.String(), b.Kind.String()), // tells calendars apart
	)
}

// clientNamespaces is the number of namespaces that clients can use. The IDs of namespace n are
// stored as records in namespace n + clientNamespaces.
const clientNamespaces = 16

// recordOfID returns the record that stores an ID's charge.
func recordOfID(id model.ID) model.Record {
	return model.Record{NS: id.NS + clientNamespaces, Key: id.Token, Kind: model.IDs}
}

// idOfRecord is the inverse of recordOfID.
func idOfRecord(r model.Record) model.ID { return model.ID{NS: r.NS - clientNamespaces, Token: r.Key} }

// recordKinds lists the kinds of record that each key has ever had. It omits throttleKind, which
// the model looks for on every key.
type recordKinds map[key][]model.Identity

func (kinds recordKinds) add(r model.Record) {
	k := keyOf(r)
	if r.Kind.Algorithm != model.Throttle && !slices.Contains(kinds[k], r.Kind) {
		kinds[k] = append(kinds[k], r.Kind)
	}
}
