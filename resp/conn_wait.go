package resp

import (
	"io"
	"slices"
	"time"

	"limitd/internal/base/buffers"
	"limitd/internal/syntax"
)

// A command with WAIT blocks its connection, as BLPOP does in Redis. Earlier commands are
// answered first, and inside a transaction it does not wait.

// beforeWait is called before a call with these options is gathered.
func (c *client) beforeWait(o *syntax.Options) {
	if c.tx.running {
		o.Wait = 0
	}
	if o.Wait > 0 {
		c.batch.more = true
		c.settle()
		c.batch.more = false
		c.flush()
	}
}

// wait runs the one gathered call until it is admitted, d is over or the client has gone.
func (c *client) wait(d time.Duration) error {
	gone := make(chan struct{})
	if c.watch != nil {
		defer c.watch(gone)()
	}
	if c.proxied.running {
		d = max(d-c.proxied.waited, time.Millisecond)
	}
	c.announceWait()
	err := c.srv.svc.Wait(c.user(), &c.s.chunk, d, gone)
	c.moveWait()
	c.stats.began = time.Since(c.srv.started) // waiting is not latency
	return err
}

// watchClose closes gone when the client disconnects or the server drains, until stop is
// called. It has to read to notice that, and keeps up to readSize bytes in c.early.
func (c *conn) watchClose(gone chan<- struct{}) (stop func()) {
	var in io.Reader = c.nc
	if c.tls != nil {
		in = c.tls.session
	}
	c.nc.SetReadDeadline(time.Time{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for err := error(nil); err == nil && !c.srv.draining.Load(); {
			if len(c.early) >= readSize {
				return
			}
			var n int
			c.early = slices.Grow(c.early, 256)
			n, err = in.Read(c.early[len(c.early):cap(c.early)])
			c.early = c.early[:len(c.early)+n]
		}
		close(gone)
	}()
	return func() {
		c.nc.SetReadDeadline(time.Unix(1, 0))
		<-done
		c.timed = true // the next read sets its own deadline
		c.batch.filled = c.batch.filled || len(c.early) > 0
	}
}

// readEarly moves input that arrived during a wait into the window.
func (c *conn) readEarly() (int, error) {
	n := copy(c.room(), c.early)
	if c.early = c.early[n:]; len(c.early) == 0 {
		c.early = nil
	}
	if n == 0 {
		return 0, buffers.ErrFull
	}
	return n, nil
}
