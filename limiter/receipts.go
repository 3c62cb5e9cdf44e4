package limiter

import (
	"encoding/binary"
	"slices"
	"time"

	"limitd/internal/request"
	"limitd/limiter/internal/call"
)

// maxReceipts bounds the leaderships that a connection's unconfirmed writes can span.
const maxReceipts = 64

// Receipts stand for the writes of one connection that were answered early and have not been
// confirmed. The zero value has none.
type Receipts struct {
	latest  []call.Receipt // of each run
	dropped bool           // some cannot be confirmed: there were too many, or a write was in doubt
	report  uint64         // the last of its regional admissions
}

func (r *Receipts) add(x call.Receipt) {
	if r == nil || x == (call.Receipt{}) {
		return
	}
	switch i := slices.IndexFunc(r.latest, func(y call.Receipt) bool { return y.Run == x.Run }); {
	case i >= 0:
		r.latest[i].Round = max(r.latest[i].Round, x.Round)
	case len(r.latest) < maxReceipts:
		r.latest = append(r.latest, x)
	default:
		r.dropped = true
	}
}

// Append encodes the receipts, so that another node can confirm them. It cannot confirm regional admissions.
func (r *Receipts) Append(dst []byte) []byte {
	dst = append(dst, byte(oneIf(r.dropped || r.report != 0)))
	for _, x := range r.latest {
		dst = binary.LittleEndian.AppendUint64(dst, x.Run)
		dst = binary.LittleEndian.AppendUint64(dst, x.Round)
	}
	return dst
}

// ReadReceipts decodes what [Receipts.Append] has written.
func ReadReceipts(b []byte) (r Receipts, ok bool) {
	if len(b)%16 != 1 {
		return r, false
	}
	r.dropped = b[0] != 0
	for x := range slices.Chunk(b[1:], 16) {
		r.add(call.Receipt{Run: binary.LittleEndian.Uint64(x), Round: binary.LittleEndian.Uint64(x[8:])})
	}
	return r, true
}

// noteDoubts records the calls that may or may not have taken effect. They have no receipt.
func (r *Receipts) noteDoubts(calls []Call) {
	for i := 0; r != nil && i < len(calls); i++ {
		r.dropped = r.dropped || calls[i].Status == InDoubt
	}
}

func (r *Receipts) noteReports(calls []Call) {
	for i := 0; r != nil && i < len(calls); i++ {
		r.report = max(r.report, call.MetaOf(&calls[i]).Report)
	}
}

// Confirm waits at most d until the writes are committed, and reports whether all are known to
// be. It forgets them once the leader has answered, so a loss is reported once.
func (l *Limiter) Confirm(r *Receipts, d time.Duration) bool {
	end := l.clock.After(d)
	if !l.awaitReport(r.report, d) {
		return false
	}
	if len(r.latest) == 0 {
		committed := !r.dropped
		r.dropped = false
		return committed
	}
	chunk := Chunk{Calls: []Call{call.ForRequest(&request.Committed{Receipts: r.latest})}}
	c := &chunk.Calls[0]
	for l.clock.Now() < end {
		l.agree(&chunk, chunk.Calls, min(end, l.clock.After(l.cfg.RequestTimeout)))
		if c.Status == OK {
			committed := c.Body.Reply.Int == 1 && !r.dropped
			*r = Receipts{}
			return committed
		}
		select {
		case <-l.stop:
			return false
		case <-time.After(retryPause):
		}
	}
	return false
}
