package fsm

import (
	"encoding/binary"
	"math"
	"testing"
)

func TestExtendPostponesOnlyMatchingLiveRecords(t *testing.T) {
	dated := func(kind byte, end int64) []byte { return append(binary.AppendVarint([]byte{kind}, end), "rest"...) }
	records := []struct {
		ns           uint8
		key          string
		subkey       []byte
		expiry, want int64
	}{
		{9, "ab1", dated(1, 100), 110, 150},
		{9, "ab", dated(1, 200), 210, 250},
		{9, "abc", dated(1, 100), 110, 170}, // both prefixes match
		{9, "ab2", dated(1, 100), 900, 900}, // never shortened
		{9, "ab3", dated(1, 100), 5, 0},     // not revived
		{9, "ab4", dated(2, 100), 110, 110},
		{9, "ab5", []byte{1}, 110, 110},
		{9, "ab6", dated(1, math.MaxInt64), 110, 110},
		{9, "a", dated(1, 100), 110, 110},
		{8, "ab1", dated(1, 100), 110, 110},
	}
	f := New(nil)
	for _, r := range records {
		apply(t, f, f.Applied()+1, 1, Effect{Op: OpReplace, NS: r.ns, Key: []byte(r.key), Ident: r.subkey, State: le64(r.expiry), Expiry: r.expiry})
	}
	takeAll(f)
	extend := func(prefix string, by int64) Effect {
		return Effect{Op: OpExtend, NS: 9, Key: []byte(prefix), Ident: []byte{1}, Expiry: by}
	}
	apply(t, f, f.Applied()+1, 10, extend("abc", 70), extend("ab", 50))
	if changed, _ := f.Pending(); changed != 3 || len(f.batch.bulks) != 1 {
		t.Errorf("%d records await the snapshot after %d scans, want 3 after one", changed, len(f.batch.bulks))
	}
	for _, r := range records {
		tab, key := f.Table(), []byte(r.key)
		state, expiry, found := tab.Get(tab.Hash(r.ns, key), r.ns, key, r.subkey, nil)
		if !found || expiry <= f.Time() {
			state, expiry = le64(r.expiry), 0
		}
		if expiry != r.want || string(state) != string(le64(r.expiry)) {
			t.Errorf("%d %s expires at %d with state %x, want %d and its old state", r.ns, r.key, expiry, state, r.want)
		}
	}
}
