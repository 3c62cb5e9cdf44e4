package sim

import (
	"sync/atomic"
	"time"
)

// clock is that of one machine since its boot. Its wall clock is wrong by what a
// nemesis likes; its boot clock starts anywhere, and is right unless it drifts.
type clock struct {
	booted time.Time
	before time.Duration // on the boot clock at booted
	drift  float64       // the fraction by which the boot clock runs fast
	id     string        // of the boot
	wrong  *atomic.Int64 // ns; of the machine, over its boots
	leapt  *atomic.Int64 // ns that all machines have skipped
}

// Boot implements cluster.Clock.
func (c *clock) Boot() int64 {
	up := time.Since(c.booted)
	return int64(c.before+up) + int64(c.drift*float64(up)) + c.leapt.Load()
}

// BootID implements cluster.Clock.
func (c *clock) BootID() string { return c.id }

// Wall implements cluster.Clock.
func (c *clock) Wall() int64 { return time.Now().UnixNano() + c.wrong.Load() + c.leapt.Load() }
