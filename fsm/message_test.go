package fsm

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

func TestMessagesAreAnnouncedOnlyIfTheirEntryTakesEffect(t *testing.T) {
	f := New(nil)
	var got []string
	f.OnMessage(func(m *Effect, at int64) { got = append(got, fmt.Sprintf("%d %s %s at %d", m.NS, m.Key, m.State, at)) })
	message := Effect{Op: OpMessage, NS: 2, Key: []byte("c"), State: []byte("hi")}
	impossible := Effect{Op: OpSplice, Ident: []byte{1}, Drop: 1, Expiry: 99}
	entry := func(base uint64, at int64, effects ...Effect) []byte {
		return AppendEntry(nil, Turn{Base: base, At: at, Version: VersionMessages}, effects)
	}
	for i, data := range [][]byte{entry(0, 1, message), entry(0, 2, message), entry(1, 3, message, impossible), entry(1, 4, message)} {
		f.Apply(&raft.Log{Index: uint64(i + 1), Data: data})
	}
	if want := []string{"2 c hi at 1", "2 c hi at 4"}; !slices.Equal(got, want) || f.Table().Len(2) != 0 {
		t.Errorf("announced %q, and stored %d records", got, f.Table().Len(2))
	}

	data := entry(0, 1, message)
	body := data[:len(data)-entryTrailer]
	for n := entryHeader + 1; n < len(body); n++ {
		if _, err := parseEntry(seal(slices.Clone(body[:n]))); !errors.Is(err, errDamaged) {
			t.Errorf("cut to %d bytes: %v", n, err)
		}
	}
}
