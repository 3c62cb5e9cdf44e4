package request

import (
	"fmt"
	"slices"
	"strconv"
)

// Names of the commands that nodes send for themselves.
const (
	NameCommitted   = "committed"
	NameCatchUp     = "catch-up"
	NameAbandonHold = "hold.abandon"
	NameChargeHold  = "hold.charge"
	NameReport      = "regional.report"
	NameOpenCursors = "webhook.open"
	NameSaveCursors = "webhook.save"
)

// Receipt names a round with early answers. A run is a sequence of rounds of one leader, of which
// each was applied before the next. The zero Receipt stands for none.
type Receipt struct{ Run, Round uint64 }

// Committed asks for WAIT whether rounds have been committed. The reply is 1 if all are known to be.
type Committed struct {
	Receipts []Receipt // at least one
}

func (q *Committed) layout() (string, []any) { return NameCommitted, []any{&q.Receipts} }

func appendReceipts(args [][]byte, receipts []Receipt) [][]byte {
	for _, r := range receipts {
		args = append(args, strconv.AppendUint(nil, r.Run, 10), strconv.AppendUint(nil, r.Round, 10))
	}
	return args
}

func readReceipts(args [][]byte) (receipts []Receipt, _ error) {
	if len(args) < 2 {
		return nil, ErrUnknown
	}
	for ; len(args) >= 2; args = args[2:] {
		run, _ := strconv.ParseUint(string(args[0]), 10, 64)
		receipts = append(receipts, Receipt{Run: run, Round: parseUint(args[1])})
	}
	return receipts, nil
}

// CatchUp changes nothing, but is answered by a log entry. A node that has applied that entry
// has every change that was answered before the call, and a cluster time that is no older.
type CatchUp struct{}

func (q *CatchUp) layout() (string, []any) { return NameCatchUp, nil }

// AbandonHold cancels the hold that a check may have created after on_error had answered it.
type AbandonHold struct {
	Hold   []byte
	Digest []byte // of the check
}

func (q *AbandonHold) layout() (string, []any) { return NameAbandonHold, []any{&q.Hold, &q.Digest} }

// ChargeHold charges an overdue hold under on_expiry = "charge". The reply is 1 if it has.
type ChargeHold struct {
	Owner []byte // 8 bytes, little-endian
	Hold  []byte
}

func (q *ChargeHold) layout() (string, []any) { return NameChargeHold, []any{&q.Owner, &q.Hold} }

// ReportNumber counts the regional reports of one stream from 1. It has 63 bits.
type ReportNumber uint64

// Report is a batch of regional reports. The reply is the number of the last report that is
// recorded, which is below the batch if an earlier one is missing.
type Report struct {
	Stream       string
	Acknowledged ReportNumber // the last report that the sender knows to be recorded
	Before       ReportNumber // the one before this batch
	Reports      [][]byte     // encoded
}

func (q *Report) layout() (string, []any) {
	return NameReport, []any{&q.Stream, &q.Acknowledged, &q.Before, &q.Reports}
}

// MaxWebhooks is how many cursors one command can open or save.
const MaxWebhooks = 16

// maxWebhookName is the longest name of a webhook, in bytes.
const maxWebhookName = 64

// Cursor names a webhook and a position in the event feed.
type Cursor struct {
	Webhook  string
	Position int64
}

// OpenCursors reads the cursors of webhooks, and replies with an event ID for each. Each Position
// is a cluster time: a missing cursor is created before the first event from that time on.
type OpenCursors struct{ Cursors []Cursor }

func (q *OpenCursors) layout() (string, []any) { return NameOpenCursors, []any{&q.Cursors} }

// SaveCursors moves cursors forward. Each Position is an event ID.
type SaveCursors struct{ Cursors []Cursor }

func (q *SaveCursors) layout() (string, []any) { return NameSaveCursors, []any{&q.Cursors} }

func appendCursors(args [][]byte, cursors []Cursor) [][]byte {
	for _, c := range cursors {
		args = append(args, []byte(c.Webhook), strconv.AppendInt(nil, c.Position, 10))
	}
	return args
}

func readCursors(args [][]byte) (cursors []Cursor, _ error) {
	if len(args) < 2 {
		return nil, ErrUnknown
	}
	if len(args)%2 != 0 || len(args) > 2*MaxWebhooks {
		return nil, fmt.Errorf("expected 1 to %d pairs of a webhook's name and a number", MaxWebhooks)
	}
	for pair := range slices.Chunk(args, 2) {
		name := string(pair[0])
		position, err := strconv.ParseInt(string(pair[1]), 10, 64)
		if err != nil || name == "" || len(name) > maxWebhookName {
			return nil, fmt.Errorf("%.64q %.24q is not a webhook's name and a number", name, pair[1])
		}
		cursors = append(cursors, Cursor{Webhook: name, Position: position})
	}
	return cursors, nil
}
