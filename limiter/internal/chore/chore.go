// Package chore runs periodic work without a timer while there is nothing to do, so that an idle node sleeps.
package chore

import "time"

// Chore is work that runs on request. A nil Chore ignores requests.
type Chore chan struct{}

// New returns a chore that has not been requested.
func New() Chore { return make(Chore, 1) }

// Request has the work done once more. Call it after making the change that the work must see.
// It does not block.
func (c Chore) Request() {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run calls work within one step of each request, and at most once per step, until stop is closed.
// It goes on without a request for as long as work reports that something is left.
func (c Chore) Run(step time.Duration, stop <-chan struct{}, work func() (left bool)) {
	for {
		select {
		case <-stop:
			return
		case <-c:
		}
		select {
		case <-stop:
			return
		case <-time.After(step):
		}
		if work() {
			c.Request()
		}
	}
}
