package clustertime

import (
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"limitd/cluster/internal/clock"
	"limitd/snapshot"
)

// SaveEvery is about how old the sample on disk gets, which bounds the drift after a restart.
const SaveEvery = time.Minute

// A sample ties cluster time to this machine's boot clock.
type sample struct {
	at   int64  // cluster time had reached this
	boot int64  // when the boot clock read this
	term uint64 // of the entry, or 0 if that is unknown
}

// estimate returns the cluster time at a later reading of the boot clock.
func (s *sample) estimate(boot int64) int64 { return s.at + max(boot-s.boot, 0) }

// Samples keeps the clock sample from which this node would continue as the leader. The snapshot
// file calls it a receipt. It is safe for concurrent use.
type Samples struct {
	clock  clock.Clock
	newest atomic.Pointer[sample]
}

// NewSamples returns Samples that have none yet.
func NewSamples(c clock.Clock) *Samples { return &Samples{clock: c} }

// Record takes a sample from an entry that had arrived by a boot time. The entry must be of the current term. An
// older one may be from before a power cut, and cluster time would then omit the whole outage.
// Term 0 is for the time at which a founder starts a cluster.
//
// An earlier stamp replaces a later one only if it is from a newer leader. The former leader's clock
// may have been wrong, and its last entries may never be committed.
func (ss *Samples) Record(at, boot int64, term uint64) {
	if old := ss.newest.Load(); old != nil && old.at > at && old.term >= term {
		return
	}
	ss.newest.Store(&sample{at, boot, term})
}

func (ss *Samples) estimate(boot int64) (int64, bool) {
	s := ss.newest.Load()
	if s == nil {
		return 0, false
	}
	return s.estimate(boot), true
}

// Now returns the cluster time by the sample, or known if that is later or there is no sample.
func (ss *Samples) Now(known int64) int64 {
	at, _ := ss.estimate(ss.clock.Boot())
	now, _ := clamp(at, known)
	return now
}

// Restore adopts a saved sample, unless its boot clock is that of another boot or time namespace.
func (ss *Samples) Restore(r snapshot.Receipt) {
	if r.BootID == "" || r.BootID != ss.clock.BootID() || r.Boot > ss.clock.Boot() {
		return
	}
	ss.newest.Store(&sample{at: r.At, boot: r.Boot})
}

// Receipt returns the sample as the snapshot file stores it, if there is one that could be restored.
func (ss *Samples) Receipt() (snapshot.Receipt, bool) {
	s := ss.newest.Load()
	if s == nil || ss.clock.BootID() == "" {
		return snapshot.Receipt{}, false
	}
	return snapshot.Receipt{At: s.at, Boot: s.boot, BootID: ss.clock.BootID()}, true
}

// Save writes and syncs the sample, unless the store has a recent one of this boot. Without it, nodes
// that are all killed before their first snapshot would continue from their wall clocks.
func (ss *Samples) Save(store *snapshot.Store) error {
	newest, ok := ss.Receipt()
	if !ok {
		return nil
	}
	saved, ok := store.Receipt()
	if ok && saved.BootID == newest.BootID && newest.Boot-saved.Boot < int64(SaveEvery) {
		return nil
	}
	return store.SaveReceipt(newest)
}

// Report is a voter's answer to a new leader that has no sample.
type Report struct {
	known bool  // the voter has a sample
	at    int64 // the cluster time by that sample
	wall  int64
}

const reportLen = 1 + 8 + 8

// Report returns this node's own report.
func (ss *Samples) Report() Report {
	at, ok := ss.estimate(ss.clock.Boot())
	return Report{known: ok, at: at, wall: ss.clock.Wall()}
}

// Encode returns the report in the peer protocol's format.
func (r Report) Encode() []byte {
	b := make([]byte, 1, reportLen)
	if r.known {
		b[0] = 1
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(r.at))
	return binary.LittleEndian.AppendUint64(b, uint64(r.wall))
}

// DecodeReport is the inverse of [Report.Encode].
func DecodeReport(b []byte) (Report, error) {
	if len(b) != reportLen || b[0] > 1 {
		return Report{}, errors.New("malformed clock report")
	}
	return Report{
		known: b[0] == 1,
		at:    int64(binary.LittleEndian.Uint64(b[1:])),
		wall:  int64(binary.LittleEndian.Uint64(b[9:])),
	}, nil
}
