package limiter

import "time"

// IDUsage is how many idempotency keys an owner has, and the settings that bound them.
type IDUsage struct {
	Count, Max          int // Count includes expired IDs that are not yet dropped, as the bound does
	TTL, RequestTimeout time.Duration
}

// IDUsage reads this node's state.
func (l *Limiter) IDUsage(o Owner) IDUsage {
	return IDUsage{Count: l.engine.IDs(o), Max: l.cfg.MaxIDs, TTL: l.cfg.IDTTL, RequestTimeout: l.cfg.RequestTimeout}
}
