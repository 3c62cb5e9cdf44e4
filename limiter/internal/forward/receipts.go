package forward

import (
	"encoding/binary"
	"slices"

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
	var dropped byte
	if r.dropped || r.report != 0 {
		dropped = 1
	}
	dst = append(dst, dropped)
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

// NoteDoubts records the calls that may or may not have taken effect. They have no receipt. r may be nil.
func NoteDoubts(r *Receipts, calls []call.Call) {
	for i := 0; r != nil && i < len(calls); i++ {
		r.dropped = r.dropped || calls[i].Status == call.InDoubt
	}
}

// NoteReports records the regional admissions among the calls. r may be nil.
func NoteReports(r *Receipts, calls []call.Call) {
	for i := 0; r != nil && i < len(calls); i++ {
		r.report = max(r.report, call.MetaOf(&calls[i]).Report)
	}
}

// LastReport is the number of the report of the connection's last regional admission, or 0.
func LastReport(r *Receipts) uint64 { return r.report }

// Unconfirmed returns the receipts that a leader has to confirm.
func Unconfirmed(r *Receipts) []call.Receipt { return r.latest }

// TakeDropped reports whether some write can never be confirmed, and then forgets that.
func TakeDropped(r *Receipts) bool {
	dropped := r.dropped
	r.dropped = false
	return dropped
}
