package regional

import (
	"time"

	"limitd/internal/request"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// streamTTL is how long the leader remembers a stream, and so how long a link can be cut without
// a report being recorded twice.
const streamTTL = int64(400 * 24 * time.Hour)

// Record charges those reports of a batch that continue their stream. It returns the number of the
// stream's last recorded report.
func Record(tx *state.Tx, holds *check.Holds, q *request.Report) (uint64, error) {
	k := tx.Key(record.SystemSpace, []byte(q.Stream))
	stored, _ := state.Load(tx, k, record.ReportedSubkey, record.DecodeReported)
	done := max(uint64(stored), uint64(q.Acknowledged))
	for i, encoded := range q.Reports {
		if uint64(q.Before)+uint64(i) != done {
			continue
		}
		x, err := record.DecodeReport(encoded, tx.Config.Parse)
		if err != nil {
			return 0, err
		}
		if err := holds.CommitReport(&x); err != nil {
			return 0, err
		}
		done++
	}
	return done, tx.Store(state.Unbounded, k, record.ReportedSubkey, record.Reported(done).Append(tx.Scratch[:0]), tx.Now+streamTTL)
}
