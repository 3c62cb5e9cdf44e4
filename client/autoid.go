package client

import (
	"strconv"
	"time"
)

// An automatic ID lasts limits.id_ttl, so that the call can be refunded or repeated. At high
// rates that would fill limits.max_ids. While the user has half as many, a new ID therefore
// lasts only as long as the client's own retries need it.

// shortLife is the lifetime of automatic IDs, as of a recent report of a node.
type shortLife struct {
	ttl   time.Duration
	until time.Time
}

// noteIDs reads the fields of INFO raft and INFO ids. Older nodes do not have the latter.
func (c *Client) noteIDs(info map[string]string) {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(info[name], 10, 64)
		return n
	}
	ms := func(name string) time.Duration { return time.Duration(number(name)) * time.Millisecond }

	// The last retry leaves within Timeout. A node may then take request_timeout, and a follower
	// resends only a call whose ID lasts twice that.
	ttl := c.opts.Timeout + 2*ms("request_timeout_ms")
	crowded := 2*number("user_ids") >= number("max_ids")
	accepted := number("feature_level") >= 3 && ttl <= ms("max_hold_ms")
	if crowded && accepted && ttl < ms("id_ttl_ms") {
		c.short.Store(&shortLife{ttl, c.now().Add(3 * refreshInterval)})
	} else {
		c.short.Store(nil)
	}
}

// autoIDTTL returns the lifetime of a new automatic ID, or 0 for limits.id_ttl.
func (c *Client) autoIDTTL() time.Duration {
	if s := c.short.Load(); s != nil && c.now().Before(s.until) {
		return s.ttl
	}
	return 0
}
