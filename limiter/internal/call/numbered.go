package call

import (
	"encoding/binary"
	"hash/crc32"
)

// Slot is the random name of a sender's batch slot. Package slot explains them.
type Slot [16]byte

// BatchID identifies a numbered batch, in each of its copies. The zero value means that a batch has no number.
type BatchID struct {
	Owner  Owner
	Slot   Slot
	Number uint64
	Digest uint32 // of the calls; see RequestDigest
	Again  bool   // an earlier copy may have taken effect
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// RequestDigest returns a checksum of a request from [AppendRequest], and of a number that also
// belongs to the batch's identity.
func RequestDigest(request []byte, seed int) uint32 {
	return crc32.Update(uint32(seed), castagnoli, request)
}

// BatchHeaderSize is the size of what precedes the request in a numbered frame.
const BatchHeaderSize = 1 + 8 + len(Slot{}) + 8 + 4 + 1

// PutBatchHeader writes the header of a numbered frame over the first bytes of frame.
func PutBatchHeader(frame []byte, id *BatchID) {
	le := binary.LittleEndian
	b := append(frame[:0], frameV4)
	b = le.AppendUint64(b, uint64(id.Owner))
	b = append(b, id.Slot[:]...)
	b = le.AppendUint64(b, id.Number)
	b = le.AppendUint32(b, id.Digest)
	frame[len(b)] = oneIf(id.Again)
}

// CutBatchHeader splits a frame into its header and its request. The ID is zero if it has no header.
func CutBatchHeader(frame []byte) (id BatchID, request []byte) {
	if len(frame) <= BatchHeaderSize || frame[0] != frameV4 {
		return id, frame
	}
	le := binary.LittleEndian
	return BatchID{
		Owner:  Owner(le.Uint64(frame[1:])),
		Slot:   Slot(frame[9:25]),
		Number: le.Uint64(frame[25:]),
		Digest: le.Uint32(frame[33:]),
		Again:  frame[37] == 1,
	}, frame[BatchHeaderSize:]
}

// AppendAnswers appends the statuses and answers of calls, as a reply of version 3 has them.
func AppendAnswers(dst []byte, calls []Call) []byte { return appendAnswers(dst, frameV3, calls) }

// ReadAnswers sets the answers of calls from what AppendAnswers has written. They may alias b.
func ReadAnswers(calls []Call, b []byte) error {
	r := frameReader{b: b, version: frameV3}
	r.answers(calls)
	if r.bad || len(r.b) > 0 {
		return errFrame
	}
	return nil
}

// Unanswered reports whether a call has failed because no leader has decided it, so that another copy of
// its batch could still get an answer. A doubt with its own text comes from the slot's record, and is final.
func Unanswered(c *Call) bool {
	switch c.Status {
	case TryAgain, ClusterDown, Loading, Busy:
		return true
	case InDoubt:
		return c.Detail == ""
	}
	return false
}
