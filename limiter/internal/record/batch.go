package record

import (
	"encoding/binary"

	"limitd/fsm"
)

// BatchSubkey names an owner's [Batch] in SystemSpace, under the name of its slot. The table counts them.
func BatchSubkey(dst []byte, owner uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(dst, fsm.CountedIdent, 4), owner)
}

// Batch is the latest numbered batch of a slot that has taken effect.
type Batch struct {
	Number  uint64
	Digest  uint32 // of its calls
	Decided int    // how many of the first calls have been decided
	Answers []byte // of those calls; empty if they were too large to store
}

// Append encodes the record.
func (b Batch) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, b.Number)
	dst = binary.LittleEndian.AppendUint32(dst, b.Digest)
	return append(appendCount(dst, b.Decided), b.Answers...)
}

// DecodeBatch reads what Append wrote.
func DecodeBatch(b []byte) (Batch, error) {
	in := reader{b: b}
	x := Batch{Number: in.uvarint()}
	if digest := in.take(4); digest != nil {
		x.Digest = binary.LittleEndian.Uint32(digest)
	}
	x.Decided = int(uint32(in.uvarint()))
	x.Answers = in.rest()
	return x, in.done("batch")
}
