package shard

import (
	"bytes"
	"errors"
	"slices"

	"limitd/fsm"
	"limitd/internal/base/shards"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

const (
	maxPiece = 64 << 10  // bytes of a piece's value
	fullLoad = 512 << 10 // bytes after which a load takes no further piece

	// phaseShift puts the index into exported above a cursor of the table.
	phaseShift = 40
)

// exported are the namespaces that an export scans. An ID does not tell its key, so both shards keep all of them.
var exported = []uint8{0, record.IDSpace, record.SystemSpace}

var codeSubkeys = [][]byte{record.LoadedScriptSubkey, record.EvaluatedScriptSubkey, record.LibrarySubkey, record.FunctionSubkey}

// moves reports whether a record is of a kind that a split copies. Those of numbered batches stay, because
// the proxy resends a batch to the same shard.
func moves(ns uint8, subkey []byte) bool {
	if ns == record.SystemSpace {
		return slices.ContainsFunc(codeSubkeys, func(s []byte) bool { return bytes.HasPrefix(subkey, s) })
	}
	return ns == data.PageSpace || slices.Contains(exported, ns)
}

// Export is a page of the records that a split moves.
type Export struct {
	Loads  [][]byte // each for one request.LoadShard, in order
	Cursor uint64   // of the next page, or 0
	Keys   int

	tx        *state.Tx
	bytes     int
	rehearsal bool
}

// ExportPage reads the next records of the moving slots from a read-only transaction. Once a node has applied
// the step Moving, they no longer change, so that needs no round. Before it, the result is only a rehearsal.
func ExportPage(tx *state.Tx, v *View, version int64, cursor uint64) (*Export, error) {
	if v == nil || v.Version != version {
		return nil, errChanged
	}
	_, slots := v.Stored(v.Self).Halves()
	e := &Export{tx: tx, rehearsal: !v.Leaving(v.Self)}
	phase, place := cursor>>phaseShift, cursor&(1<<phaseShift-1)
	for phase < uint64(len(exported)) {
		if e.bytes >= fullLoad {
			e.Cursor = phase<<phaseShift | place
			break
		}
		var err error
		place, err = e.scan(exported[phase], place, slots)
		if err != nil {
			return nil, err
		}
		if place == 0 {
			phase++
		}
	}
	return e, nil
}

// scan adds some keys of a namespace, and returns the table's next cursor.
func (e *Export) scan(ns uint8, from uint64, slots shards.Range) (uint64, error) {
	table := e.tx.Table
	if table.Len(ns) == 0 {
		return 0, nil
	}
	keys, next := table.Scan(ns, from, state.PageKeys, e.tx.Now)
	for _, key := range keys {
		if ns == 0 && !slots.Has(shards.Slot(key)) {
			continue
		}
		if e.bytes >= fullLoad && table.Cursor(ns, key) > from {
			return table.Cursor(ns, key), nil
		}
		if err := e.addKey(ns, key); err != nil {
			return 0, err
		}
	}
	return next, nil
}

// addKey adds the records of a key, and the pages of a collection.
func (e *Export) addKey(ns uint8, key []byte) error {
	isCollection := false
	e.tx.Table.Records(e.tx.Table.Hash(ns, key), ns, key, func(r fsm.Record) {
		if r.Expiry > e.tx.Now && moves(ns, r.Ident) {
			e.addRecord(ns, key, r)
			isCollection = ns == 0 && r.Ident[0] == data.Kind && data.Type(r.State[0]) > data.String
		}
	})
	if ns == 0 {
		e.Keys++
	}
	if !isCollection {
		return nil
	}
	pages := e.tx.RunData(ns, data.ListPages, [][]byte{key})
	if pages.Type == call.ReplyError && !e.rehearsal { // the key has just expired
		return call.TryAgain
	}
	for _, page := range pages.Items {
		if err := e.addKey(data.PageSpace, []byte(page.Text)); err != nil {
			return err
		}
	}
	return nil
}

func (e *Export) addRecord(ns uint8, key []byte, r fsm.Record) {
	for at := 0; at == 0 || at < len(r.State); at += maxPiece {
		if len(e.Loads) == 0 || len(e.Loads[len(e.Loads)-1]) >= fullLoad {
			e.Loads = append(e.Loads, nil)
		}
		load := &e.Loads[len(e.Loads)-1]
		before := len(*load)
		value := r.State[at:min(at+maxPiece, len(r.State))]
		*load = record.Piece{NS: ns, Continues: at > 0, Expiry: r.Expiry, Key: key, Subkey: r.Ident, Value: value}.Append(*load)
		e.bytes += len(*load) - before
	}
}

// Load writes exported records, even if memory is full, because nobody serves them until it has. Each attempt
// to copy has its own version of the map, so a late load of an earlier one changes nothing.
func (s Commands) Load(q *request.LoadShard) (call.Reply, error) {
	v, rehearsal := s.Guard.View, q.Version == 0
	expected := v != nil && v.Version == q.Version && v.Arriving(v.Self)
	if !expected && !rehearsal {
		return call.Reply{}, errChanged
	}
	for load := slices.Concat(q.Parts...); len(load) > 0; {
		p, rest, err := record.DecodePiece(load)
		load = rest
		switch k := s.Tx.Key(p.NS, p.Key); {
		case err != nil || !moves(p.NS, p.Subkey):
			err = errors.New("the argument is not from RL.SHARD EXPORT")
		case rehearsal, p.Expiry <= s.Tx.Now:
		case p.Continues:
			err = s.Tx.Splice(k, p.Subkey, 0, 0, p.Value, p.Expiry)
		default:
			err = s.Tx.Put(k, p.Subkey, p.Value, p.Expiry)
		}
		if err != nil {
			return call.Reply{}, err
		}
	}
	return data.OK, nil
}
