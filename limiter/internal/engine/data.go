package engine

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/base/glob"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/mutant"
)

// Names of the [Command] operations on data, besides those of data.Commands.
const (
	CommandKeys      = "keys"      // pattern: the matching keys
	CommandWatch     = "watch"     // keys: a fingerprint of each
	CommandUnchanged = "unchanged" // key, fingerprint: fails its Exec with Conflict if the key has changed
)

func init() {
	for _, cmd := range data.Commands {
		commands[cmd.Name] = &command{
			since: cmd.Since, needs: auth.MayData, keys: cmd.Keys, keyStep: cmd.KeyStep, counted: cmd.Counted,
			readOnly: cmd.Access == data.Reads, inScripts: cmd.Accepts,
			run: func(r *Round, c *Call, args [][]byte) Reply { return r.runData(c, cmd, args) },
		}
	}
	const watches = auth.MayData | auth.MayLimit
	commands[CommandKeys] = &command{since: fsm.VersionTxn, needs: auth.MayData, args: 1, readOnly: true, run: (*Round).matchingKeys, inScripts: exactly(1)}
	commands[CommandWatch] = &command{since: fsm.VersionTxn, needs: watches, keys: 1, keyStep: 1, readOnly: true, run: (*Round).watch}
	commands[CommandUnchanged] = &command{since: fsm.VersionTxn, needs: watches, keys: 1, args: 2, readOnly: true, run: (*Round).unchanged}
}

// dataHost is a round as data commands see it.
type dataHost Round

func (h *dataHost) Stamp() uint64 { return h.tx.NewTag() }

func (h *dataHost) Room(bytes int) string { return h.tx.RoomForData(bytes) }

func (r *Round) runData(c *Call, cmd *data.Command, args [][]byte) Reply {
	r.db.Host, r.db.Tx, r.db.NS, r.db.Offset = (*dataHost)(r), &r.tx.Txn, c.NS, r.tx.Offset
	r.db.ResetLimit = false
	reply := r.db.Run(cmd, args)
	if r.db.ResetLimit {
		r.tx.Synchronously()
	}
	return reply
}

// fingerprint changes with every write to a key that exists, and with its expiry.
func (r *Round) fingerprint(ns uint8, key []byte) string {
	var all [16]byte
	r.tx.Range(r.tx.Key(ns, key), func(ident []byte, v txn.Value) {
		sum := sha256.Sum256(slices.Concat(appendVarints(appendBytes(nil, ident), v.Expiry), v.Head, v.Tail))
		subtle.XORBytes(all[:], all[:], sum[:])
		r.tx.Listed += 1 + v.Len()/512
	})
	return string(all[:])
}

func (r *Round) watch(c *Call, keys [][]byte) Reply {
	reply := data.Array()
	for _, key := range keys {
		reply.Items = append(reply.Items, data.Bulk(r.fingerprint(c.NS, key)))
	}
	return reply
}

func (r *Round) unchanged(c *Call, args [][]byte) Reply {
	if r.fingerprint(c.NS, args[0]) != string(args[1]) && !mutant.On("watch-ignored") {
		c.Status = Conflict
	}
	return Reply{}
}

// MaxKeysRecords is the most records, in all namespaces, with which KEYS runs. It reads the
// whole table while other calls wait.
const MaxKeysRecords = 100_000

// maxSortedKeys is the longest reply of KEYS that is sorted for its reader. Redis promises no
// order, and sorting takes longer than the scan.
const maxSortedKeys = 1000

func (r *Round) matchingKeys(c *Call, args [][]byte) Reply {
	records, pattern := 0, args[0]
	for ns := range 256 {
		records += r.tx.Table.Len(uint8(ns))
	}
	if records > MaxKeysRecords {
		return data.Error(fmt.Sprintf("ERR KEYS is refused above %d stored records, and there are %d; use SCAN", MaxKeysRecords, records))
	}
	keys, _ := r.tx.Table.Scan(c.NS, 0, 1<<30, r.tx.Now)
	written := r.tx.Written(c.NS)
	keys = append(keys, written...)
	pending := len(written) > 0 || r.tx.Barrier // a flush may have removed any
	work := 256 + records
	for _, key := range keys {
		work += 1 + len(key)*len(pattern)/256
	}
	if r.tx.AddWork(min(work, roundWork)); work > 2*execWork {
		return data.Error("ERR the pattern is too long for this many keys; use SCAN")
	}
	keys = slices.DeleteFunc(keys, func(key []byte) bool {
		return !glob.Match(pattern, key) || !c.Body.user().MayUse(key) || pending && r.tx.Records(r.tx.Key(c.NS, key)) == 0
	})
	if pending || len(keys) <= maxSortedKeys {
		slices.SortFunc(keys, bytes.Compare)
	}
	reply := data.Array()
	reply.Items = make([]Reply, 0, len(keys))
	for _, key := range slices.CompactFunc(keys, bytes.Equal) {
		reply.Items = append(reply.Items, data.Bulk(key))
	}
	return reply
}
