package limiter

import "time"

// chore is periodic work that has no timer running while there is nothing to do.
type chore chan struct{}

func newChore() chore { return make(chore, 1) }

// request has the work done once more. Call it after making the change that the work must see.
// It does not block.
func (c chore) request() {
	select {
	case c <- struct{}{}:
	default:
	}
}

// run calls work within one step of each request, and at most once per step, until stop is closed.
// It goes on without a request for as long as work reports that something is left.
func (c chore) run(step time.Duration, stop <-chan struct{}, work func() (left bool)) {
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
			c.request()
		}
	}
}
