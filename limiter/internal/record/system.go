package record

import (
	"crypto/sha256"
	"encoding/binary"
)

// DocumentHead names the current version of the policy document.
type DocumentHead struct {
	Version int64
	Sum     [sha256.Size]byte // of its text
}

// Append encodes the record.
func (h DocumentHead) Append(dst []byte) []byte {
	return append(appendVarints(dst, h.Version), h.Sum[:]...)
}

// DecodeDocumentHead reads what Append wrote.
func DecodeDocumentHead(b []byte) (DocumentHead, error) {
	in := reader{b: b}
	h := DocumentHead{Version: in.varint()}
	copy(h.Sum[:], in.take(len(h.Sum)))
	return h, in.done("current policy version")
}

// Receipt names the last round with early answers that a run has committed.
type Receipt struct{ Run, Round uint64 }

// Append encodes the record.
func (x Receipt) Append(dst []byte) []byte {
	return binary.AppendUvarint(appendUint64(dst, x.Run), x.Round)
}

// DecodeReceipt reads what Append wrote.
func DecodeReceipt(b []byte) (Receipt, error) {
	in := reader{b: b}
	x := Receipt{Run: in.uint64(), Round: in.uvarint()}
	return x, in.done("receipt")
}

// Backup is the newest backup that has been confirmed.
type Backup struct{ Time int64 }

// Append encodes the record.
func (x Backup) Append(dst []byte) []byte { return appendVarints(dst, x.Time) }

// DecodeBackup reads what Append wrote.
func DecodeBackup(b []byte) (Backup, error) {
	in := reader{b: b}
	x := Backup{Time: in.varint()}
	return x, in.done("time of the last backup")
}

// Retention is what remains of the earlier values of a rule's keep. Under [PurgedScopeKey] and
// [PurgedCallerKey], Expired is instead the date on which the last purged period ends.
type Retention struct {
	Expired int64 // the total of a period that ended by this cluster time may have expired
	Removed int64 // the last keep, while the rule has none
}

// Append encodes the record.
func (x Retention) Append(dst []byte) []byte { return appendVarints(dst, x.Expired, x.Removed) }

// DecodeRetention reads what Append wrote.
func DecodeRetention(b []byte) (Retention, error) {
	in := reader{b: b}
	x := Retention{Expired: in.varint(), Removed: in.varint()}
	return x, in.done("retention of a rule")
}
