package scripting

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"slices"

	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
)

// fingerprint changes with every write to a key that exists, and with its expiry.
func (r *Runner) fingerprint(ns uint8, key []byte) string {
	var all [16]byte
	r.tx.Range(r.tx.Key(ns, key), func(subkey []byte, v txn.Value) {
		sum := sha256.Sum256(slices.Concat(binary.AppendVarint(record.AppendBytes(nil, subkey), v.Expiry), v.Head, v.Tail))
		subtle.XORBytes(all[:], all[:], sum[:])
		r.tx.Listed += 1 + v.Len()/512
	})
	return string(all[:])
}

func (r *Runner) watch(ns uint8, keys [][]byte) call.Reply {
	reply := data.Array()
	for _, key := range keys {
		reply.Items = append(reply.Items, data.Bulk(r.fingerprint(ns, key)))
	}
	return reply
}

func (r *Runner) checkUnchanged(ns uint8, key, fingerprint []byte) error {
	if r.fingerprint(ns, key) != string(fingerprint) {
		return call.Conflict
	}
	return nil
}
