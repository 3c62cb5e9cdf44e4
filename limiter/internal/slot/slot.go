// Package slot makes a numbered batch take effect once, however often it is sent. It follows the
// session slots of NFS 4.1.
//
// A sender has one batch under way in a slot, and gives the slot's batches rising numbers. The leader
// keeps one record for each user and slot: the number, a digest of the calls, and their answers. The
// record is written in the same entry as the calls' effects, so both are kept or lost together.
//
//	The batch's number is      The leader
//	higher than the record's   decides the calls
//	equal                      returns the stored answers, and decides any remaining calls
//	lower                      runs nothing, because its sender has moved on
//
// A batch that changes nothing needs no record, because a repeat can simply be decided anew. A resend
// always writes one. Otherwise a first copy that is still in transit could be admitted after the
// client was told of a denial.
//
// A call that waits for admission is therefore decided many times under one number, until it is admitted
// or resent. If the resend is denied, the call goes on waiting under the next number.
//
// # Terms
//
//   - A copy is one transmission of a batch.
//   - A resend is a copy whose sender knows that an earlier one may have taken effect.
//   - To recall a call is to answer it from the record, without deciding it.
package slot

import (
	"bytes"
	"time"

	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

const (
	// TTL is how long a record outlives the last batch that wrote it.
	TTL = time.Hour

	// MaxAnswers bounds the stored answers of one batch, in bytes.
	MaxAnswers = 64 << 10
	// smallAnswers are stored even if memory is full.
	smallAnswers = 1 << 10

	// MinSlots is how many slots a user may have if Config.MaxIDs is lower. Calls without an ID need
	// slots too, so a small quota of IDs must not refuse them.
	MinSlots = 100_000
)

var (
	errNoAnswers  = &call.Error{Status: call.InDoubt, Text: "INDOUBT the reply was lost, and the answers of its pipeline were too large to store; perhaps charged, do not retry blindly"}
	errOtherBatch = &call.Error{Status: call.InDoubt, Text: "INDOUBT the batch's slot has recorded a later or different batch; perhaps charged, do not retry blindly"}
	errSlotsFull  = &call.Error{Status: call.Busy, Text: "BUSY this user has too many batch slots, each kept for an hour (limits.max_ids); not charged, retry later"}
)

// Records reads and writes the records of slots in a transaction.
type Records struct {
	tx *state.Tx

	// Memory that is reused.
	subkey, answers, value []byte
}

// New returns the records as tx sees them.
func New(tx *state.Tx) Records { return Records{tx: tx} }

func (r *Records) place(id *call.BatchID) (txn.Key, []byte) {
	r.subkey = record.BatchSubkey(r.subkey[:0], uint64(id.Owner))
	return r.tx.Key(record.SystemSpace, id.Slot[:]), r.subkey
}

// Recall answers the calls that another copy of the batch has decided. This copy already has the answers
// of calls[:from]. Recall returns how many calls have answers now. After an error, none of the others may be decided.
func (r *Records) Recall(id *call.BatchID, calls []call.Call, from int) (int, error) {
	key, subkey := r.place(id)
	value, _, found := r.tx.Get(key, subkey)
	if !found {
		if r.tx.Table.Count(subkey) >= max(MinSlots, r.tx.Config.MaxIDs) {
			return from, errSlotsFull
		}
		return from, nil
	}
	last, err := record.DecodeBatch(value)
	switch {
	case err == nil && last.Number < id.Number:
		return from, nil
	case err != nil, last.Number > id.Number, last.Digest != id.Digest, last.Decided > len(calls):
		return from, errOtherBatch
	case last.Decided <= from:
		return from, nil
	case len(last.Answers) == 0:
		return from, errNoAnswers
	}
	if call.ReadAnswers(calls[:last.Decided], bytes.Clone(last.Answers)) != nil {
		return 0, errOtherBatch
	}
	markRepeated(calls[from:last.Decided])
	return last.Decided, nil
}

// markRepeated tells the callers who have asked for a call's origin that this copy did not decide it.
func markRepeated(calls []call.Call) {
	for i := range calls {
		c := &calls[i]
		c.Repeated = c.Repeated || c.Traced
		markRepeated(call.SubCalls(c))
	}
}

// Remember stores the answers of calls[:to], of which those from an index on are new in this transaction.
// The record is written even if memory or the transaction is full, because the calls have already run.
func (r *Records) Remember(id *call.BatchID, calls []call.Call, from, to int) {
	whole := from == 0 && to == len(calls) // a batch of several rounds keeps its place in the record
	if whole && !id.Again && !anyChanges(calls) {
		return
	}
	r.answers = r.answers[:0]
	for i := 0; i < to && len(r.answers) <= MaxAnswers; i++ {
		r.answers = call.AppendAnswers(r.answers, calls[i:i+1])
	}
	key, subkey := r.place(id)
	batch := record.Batch{Number: id.Number, Digest: id.Digest, Decided: to}
	if r.hasRoom(len(r.answers)) {
		batch.Answers = r.answers
	}
	r.value = batch.Append(r.value[:0])
	r.tx.PutBeyondMaxSize(key, subkey, r.value, r.tx.Now+int64(TTL))
	if cap(r.answers) > 2*MaxAnswers {
		r.answers = nil
	}
}

func anyChanges(calls []call.Call) bool {
	for i := range calls {
		if call.Changes(&calls[i]) {
			return true
		}
	}
	return false
}

// hasRoom reports whether answers of that size can be stored, and counts the memory of large ones.
func (r *Records) hasRoom(size int) bool {
	if size <= smallAnswers {
		return true
	}
	return size <= MaxAnswers && r.tx.RoomForAnswers(size)
}
