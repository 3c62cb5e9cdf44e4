package node

import "time"

// Clock is the limiter's own monotonic clock, for deadlines and pauses. It is not cluster time.
type Clock struct{ Start time.Time }

// Now returns the ns since Start.
func (c Clock) Now() int64 { return int64(time.Since(c.Start)) }

// After returns what Now will be after d.
func (c Clock) After(d time.Duration) int64 { return c.Now() + int64(d) }

// Until returns the time that is left until a deadline.
func (c Clock) Until(deadline int64) time.Duration { return time.Duration(deadline - c.Now()) }
