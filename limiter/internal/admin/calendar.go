package admin

import (
	"encoding/binary"
	"maps"
	"slices"
	"strconv"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
)

// SetCalendar sets the offset between cluster time and the date. The same entry moves the
// usage of every open calendar window into the window of the new date, so that the change
// neither refills a quota nor extends it beyond that window. That ends the round, so it cannot
// be part of a MULTI.
func (a *Admin) SetCalendar(q *request.SetCalendar, inMulti bool) (call.Reply, error) {
	if len(q.OffsetMS) != 1 || inMulti {
		return data.Error("ERR the calendar is set with one argument, outside a transaction"), nil
	}
	ms, err := strconv.ParseInt(string(q.OffsetMS[0]), 10, 64)
	offset := ms * 1e6
	if err != nil || offset/1e6 != ms || !algo.ValidOffset(a.tx.Now, offset) {
		return data.Error("ERR offset_ms must be a whole number of milliseconds, within 73 years, that gives a date from 1934 to 2115"), nil
	}
	a.tx.Final = []fsm.Effect{{Op: fsm.OpSetOffset, State: binary.LittleEndian.AppendUint64(nil, uint64(offset))}}
	if offset == a.tx.Offset {
		return data.OK, nil
	}
	for _, subkey := range a.fixedSubkeys() {
		if prefix, expiry, ok := algo.Redate([]byte(subkey), a.tx.Now, offset); ok {
			a.tx.Final = append(a.tx.Final, fsm.Effect{Op: fsm.OpRetime, Ident: []byte(subkey), State: prefix, Expiry: expiry})
		}
	}
	if offset > a.tx.Offset {
		return data.OK, nil
	}
	if a.documents.Compiling() {
		return call.Reply{}, document.ErrCompiling
	}
	extend, err := a.ledger.MoveDateBack(a.tx.Offset-offset, a.documents.Current().Retention())
	a.tx.Final = append(a.tx.Final, extend...)
	return data.OK, err
}

// fixedSubkeys returns the distinct subkeys of all fixed windows, in the table and in the transaction, sorted.
func (a *Admin) fixedSubkeys() []string {
	subkeys := map[string]bool{}
	note := func(subkey []byte) {
		if len(subkey) > 0 && algo.Algorithm(subkey[0]) == algo.Fixed && !subkeys[string(subkey)] {
			subkeys[string(subkey)] = true
		}
	}
	a.tx.Table.Idents(a.tx.Now, note)
	for _, e := range a.tx.Effects() {
		note(e.Ident)
	}
	return slices.Sorted(maps.Keys(subkeys))
}
