package lease

import (
	"sync/atomic"
	"time"
)

const (
	shortGrant = 20 * time.Millisecond // bridges the requests of a busy leader
	demandLife = 5 * time.Second       // for which a read keeps the grants as long as it has needed them
)

// demand chooses the length of the grants that a leader asks for. A long one saves reads a round trip,
// and delays the successor if the leader is killed. Times are those of the boot clock.
type demand struct {
	shortUntil, longUntil atomic.Int64
	fullTerm              atomic.Uint64 // see Lease.Keep
	waived                atomic.Bool   // see Lease.Waive
}

// noteRead records a read, at which a quorum had acknowledged the requests that left up to sent.
func (d *demand) noteRead(boot, sent int64) {
	until := &d.longUntil
	if sent > boot-int64(shortGrant) {
		until = &d.shortUntil
	}
	until.Store(boot + int64(demandLife))
}

func (d *demand) length(boot int64, term uint64) time.Duration {
	switch {
	case d.waived.Load():
		return 0
	case d.fullTerm.Load() == term, boot < d.longUntil.Load():
		return Exclusive
	case boot < d.shortUntil.Load():
		return shortGrant
	}
	return 0
}
