package fsm

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
)

// extensions is a run of consecutive OpExtend effects. Their slices alias the entry.
type extensions struct {
	byKey   map[string][]Effect
	lengths []int // of the keys, ascending
	spaces  [256]bool
}

func (run *extensions) add(x *Effect) {
	if i, known := slices.BinarySearch(run.lengths, len(x.Key)); !known {
		run.lengths = slices.Insert(run.lengths, i, len(x.Key))
	}
	run.byKey[string(x.Key)], run.spaces[x.NS] = append(run.byKey[string(x.Key)], *x), true
}

// expiry returns the latest expiry that the run gives a record, or else the one that it has.
func (run *extensions) expiry(b block) int64 {
	expiry := b.expiry()
	for i := 0; run.spaces[b[blkNS]] && i < len(run.lengths) && run.lengths[i] <= len(b.key()); i++ {
		for _, x := range run.byKey[string(b.key()[:run.lengths[i]])] {
			rest, matches := bytes.CutPrefix(b.ident(), x.Ident)
			from, n := binary.Varint(rest)
			overflows := x.Expiry > 0 && from > math.MaxInt64-x.Expiry || x.Expiry < 0 && from < math.MinInt64-x.Expiry
			if matches && n > 0 && x.NS == b[blkNS] && !overflows {
				expiry = max(expiry, from+x.Expiry)
			}
		}
	}
	return expiry
}

// extend applies a run in one pass over the shard. Like a retime, it is idempotent.
func (s *shard) extend(run *extensions, now int64) {
	s.eachLive(now, func(b block) {
		if expiry := run.expiry(b); expiry > b.expiry() {
			s.mark(s.overwrite(b, nil, expiry))
		}
	})
}
