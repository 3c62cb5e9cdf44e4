package state

import (
	"errors"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
)

// Millis rounds a wait up to milliseconds. algo.Never stays -1.
func Millis(ns int64) int64 {
	if ns == algo.Never {
		return -1
	}
	return ns/1e6 + min(1, ns%1e6)
}

// MillisUntil returns the time that is left until an expiry, or -1 for [record.Forever].
func (tx *Tx) MillisUntil(expiry int64) int64 {
	if expiry == record.Forever {
		return -1
	}
	return Millis(max(0, expiry-tx.Now))
}

// ErrTTL is the error of a time to live that is not a duration.
var ErrTTL = errors.New("TTL must be a number and a unit, such as 30d, up to 520 weeks")

// ExpiryAfter returns the cluster time after a duration such as 30d, or [record.Forever] for "".
func (tx *Tx) ExpiryAfter(ttl string) (int64, error) {
	if ttl == "" {
		return record.Forever, nil
	}
	d, err := algo.ParseDuration(ttl, policy.MaxDuration)
	if err != nil {
		return 0, ErrTTL
	}
	return tx.Now + d, nil
}

// DateAt converts a cluster time to the date that replies show.
func (tx *Tx) DateAt(at int64) time.Time { return DateOf(at + tx.Offset) }

// DateOf converts a date in ns since 1970 to the form that replies show.
func DateOf(ns int64) time.Time { return time.Unix(0, ns).UTC().Truncate(time.Millisecond) }
