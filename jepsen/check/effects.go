package check

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"limitd/jepsen/check/model"
	"limitd/trace"
)

// table is a node's state, rebuilt from the effects of entries (fsm/FORMAT.md). It shows what the
// nodes stored, whereas modelState shows what they should have stored.
type table map[model.Record]storedRecord

type storedRecord struct {
	bytes  []byte
	expiry int64
	state  model.State // the decoded bytes; zero for the record of an ID
}

// parseRecord returns the record that an effect names.
func parseRecord(effect trace.Effect) (model.Record, error) {
	kind, err := model.ReadIdentity(effect.Identity)
	if err != nil {
		return model.Record{}, err
	}
	isID := kind == model.IDs
	inIDNamespace := effect.NS >= clientNamespaces
	if isID != inIDNamespace {
		return model.Record{}, fmt.Errorf("a record of identity %q in namespace %d", effect.Identity, effect.NS)
	}
	return key{effect.NS, effect.Key}.record(kind), nil
}

// writtenRecord returns the one record that an effect writes or deletes. It returns false for other
// effects, and for a record that does not parse, which table.apply reports.
func writtenRecord(effect trace.Effect) (model.Record, bool) {
	switch effect.Op {
	case "replace", "splice", "delete":
		record, err := parseRecord(effect)
		return record, err == nil
	}
	return model.Record{}, false
}

// clearedBy returns the records that an effect would remove by emptying one or all namespaces.
func (t table) clearedBy(effect trace.Effect) (cleared []model.Record) {
	if effect.Op != "clear" && effect.Op != "clearall" {
		return nil
	}
	for record := range t {
		if effect.Op == "clearall" || record.NS == effect.NS {
			cleared = append(cleared, record)
		}
	}
	return cleared
}

// apply carries out an effect. It returns an error if the effect is malformed, or if no command of
// the workload can cause it. The error's text continues a sentence such as "entry 7 ...".
func (t table) apply(effect trace.Effect) error {
	switch effect.Op {
	case "setcluster": // changes no record
		return nil
	case "setoffset": // of the date from cluster time; the model needs it to be 0
		if strings.Trim(effect.State, "0") != "" {
			return fmt.Errorf("moves the calendar by %s, and the checkers take cluster time for the date", effect.State)
		}
		return nil
	case "clear", "clearall":
		for _, record := range t.clearedBy(effect) {
			delete(t, record)
		}
		return nil
	}
	return t.applyToRecord(effect)
}

func (t table) applyToRecord(effect trace.Effect) error {
	record, err := parseRecord(effect)
	if err != nil {
		return fmt.Errorf("changes %w, which no command of the history makes", err)
	}
	data, err := hex.DecodeString(effect.State)
	if err != nil {
		return fmt.Errorf("writes the state %q", effect.State)
	}
	switch effect.Op {
	case "delete":
		delete(t, record)
		return nil
	case "replace":
		return t.store(record, data, effect)
	case "splice": // removes Drop bytes from the front and Cut from the end, then appends
		old := t[record].bytes
		if effect.Drop < 0 || effect.Cut < 0 || effect.Drop+effect.Cut > len(old) {
			return fmt.Errorf("drops %d and cuts %d bytes of a state of %d", effect.Drop, effect.Cut, len(old))
		}
		return t.store(record, slices.Concat(old[effect.Drop:len(old)-effect.Cut], data), effect)
	}
	return fmt.Errorf("has the effect %q, which no command of the history makes", effect.Op)
}

// store sets a record's bytes and expiry. Like a node, it does so even if the bytes do not decode.
func (t table) store(record model.Record, data []byte, effect trace.Effect) error {
	var state model.State
	var err error
	if record.Kind != model.IDs {
		state, err = record.Kind.Decode(data, effect.Expiry)
	}
	t[record] = storedRecord{bytes: data, expiry: effect.Expiry, state: state}
	if err != nil {
		return fmt.Errorf("writes a state of identity %q: %w", effect.Identity, err)
	}
	return nil
}
