package engine

import (
	"encoding/binary"
	"maps"
	"slices"
	"strconv"

	"limitd/algo"
	"limitd/fsm"
)

// Names of the [Command] operations on the calendar offset.
const (
	CommandCalendar       = "calendar.set" // its argument is the offset in milliseconds, in decimal
	CommandCalendarOffset = "calendar.get" // it replies with the offset in milliseconds
)

func (r *Round) calendarOffset(*Call, [][]byte) Reply {
	return Reply{Type: ReplyInt, Int: r.tx.Offset / 1e6}
}

// setCalendar sets the offset between cluster time and the date. The same entry moves the
// usage of every open calendar window into the window of the new date, so that the change
// neither refills a quota nor extends it beyond that window.
func (r *Round) setCalendar(_ *Call, args [][]byte) Reply {
	if len(args) != 1 || r.inExec {
		return Reply{Type: ReplyError, Text: "ERR the calendar is set with one argument, outside a transaction"}
	}
	ms, err := strconv.ParseInt(string(args[0]), 10, 64)
	offset := ms * 1e6
	if err != nil || offset/1e6 != ms || !algo.ValidOffset(r.tx.Now, offset) {
		return Reply{Type: ReplyError, Text: "ERR offset_ms must be a whole number of milliseconds, within 73 years, that gives a date from 1934 to 2115"}
	}
	idents := map[string]bool{}
	note := func(ident []byte) {
		if len(ident) > 0 && algo.Algorithm(ident[0]) == algo.Fixed && !idents[string(ident)] {
			idents[string(ident)] = true
		}
	}
	if offset != r.tx.Offset {
		r.tx.Table.Idents(r.tx.Now, note)
		for _, e := range r.tx.Effects() {
			note(e.Ident)
		}
	}
	r.final = []fsm.Effect{{Op: fsm.OpSetOffset, State: binary.LittleEndian.AppendUint64(nil, uint64(offset))}}
	for _, ident := range slices.Sorted(maps.Keys(idents)) {
		if prefix, expiry, ok := algo.Redate([]byte(ident), r.tx.Now, offset); ok {
			r.final = append(r.final, fsm.Effect{Op: fsm.OpRetime, Ident: []byte(ident), State: prefix, Expiry: expiry})
		}
	}
	return Reply{Type: ReplyStatus, Text: "OK"}
}
