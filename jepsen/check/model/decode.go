package model

import (
	"encoding/binary"
	"fmt"
)

// A stored state is a sequence of little-endian words (algo/FORMAT.md):
//
//	buckets  tat
//	fixed    the end of the window, its units
//	sliding  the start of the window, its units, the previous window's units
//	log      a time and units for each admission, or the indexed layout (see unindexLog)
//
// Entry version 3 may append more, which the model skips: later answers show whether it is right.

const wordSize = 8

// stateWords is the length of each layout, except the log's.
var stateWords = map[uint8]int{Throttle: 1, GCRA: 1, Token: 1, Leaky: 1, Fixed: 2, Sliding: 3}

// Decode parses a state as a node stores it. It verifies that the state is valid, and that the
// record's expiry is exactly when the state expires.
func (id Identity) Decode(b []byte, expiry int64) (s State, err error) {
	words, ok := id.decodeWords(b)
	if !ok {
		return s, fmt.Errorf("%d bytes are no state of algorithm %d", len(b), id.Algorithm)
	}
	switch id.Algorithm {
	case Fixed:
		s.counts = []count{{at: words[0], units: words[1]}}
	case Sliding:
		s.counts = []count{{at: words[0] - id.Period, units: words[2]}, {at: words[0], units: words[1]}}
	case Log:
		for i := 0; i < len(words); i += 2 {
			s.counts = append(s.counts, count{at: words[i], units: words[i+1]})
		}
	default:
		s = At(words[0])
	}
	return s, id.validate(s, expiry)
}

// decodeWords returns the words of the layouts above, or false if b has the wrong length.
func (id Identity) decodeWords(b []byte) ([]int64, bool) {
	words := make([]int64, len(b)/wordSize)
	for i := range words {
		words[i] = int64(binary.LittleEndian.Uint64(b[wordSize*i:]))
	}
	if id.Algorithm == Log {
		words = unindexLog(words)
		return words, len(b)%wordSize == 0 && len(words)%2 == 0
	}
	n := stateWords[id.Algorithm]
	if len(words) < n || !id.validExtension(b[n*wordSize:]) {
		return nil, false
	}
	return words[:n], true
}

// validExtension reports whether the bytes after a state are empty or what entry version 3 appends.
func (id Identity) validExtension(rest []byte) bool {
	const (
		rateSize        = 2 * wordSize // the time per unit, and the time of the last charge
		ledgerMarker    = 0xa0         // begins a ledger, the node's equivalent of lots
		oddLedgerMarker = 0xa1
	)
	switch id.Algorithm {
	case Throttle:
		return len(rest) == 0
	case GCRA, Token:
		if len(rest) >= rateSize {
			rest = rest[rateSize:]
		}
	}
	return len(rest) == 0 || rest[0] == ledgerMarker || rest[0] == oddLedgerMarker
}

// unindexLog converts an indexed log to the plain layout, and returns any other unchanged. An indexed
// log has a running total of units, and then for each admission a tag with its sign bit set, a time,
// and the new total.
func unindexLog(words []int64) []int64 {
	const admissionWords = 3
	indexed := len(words) > 1 && len(words)%admissionWords == 1 && words[1] < 0
	if !indexed {
		return words
	}
	var plain []int64
	total := words[0]
	for i := 1; i < len(words); i += admissionWords {
		at := words[i+1]
		newTotal := words[i+2]
		plain = append(plain, at, newTotal-total)
		total = newTotal
	}
	return plain
}

func (id Identity) validate(s State, expiry int64) error {
	for i, c := range s.counts {
		outOfOrder := i > 0 && c.at < s.counts[i-1].at
		if outOfOrder || c.units < 0 {
			return fmt.Errorf("what is kept is not in order, or below 0: %v", s.counts)
		}
		if id.Algorithm == Log {
			continue // it has no windows
		}
		boundary, _ := id.Window(c.at)
		if c.at != boundary {
			return fmt.Errorf("no window of %s has its boundary at %d", id, c.at)
		}
	}
	end, _ := id.End(s, expiry-1) // asked at the last moment at which the state should be live
	if end != expiry {
		return fmt.Errorf("the state means nothing from %d on, and its expiry is %d", end, expiry)
	}
	return nil
}
