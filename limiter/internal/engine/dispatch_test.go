package engine

import (
	"testing"

	"limitd/internal/request"
	"limitd/limiter/internal/call"
)

// Package call describes the commands, and this one runs them, so a row could lack its case.
func TestEveryCommandHasItsCase(t *testing.T) {
	for _, name := range call.CommandNames() {
		o, c := offline(0), commandCall(name, 1, 1, 1, 1, 1, 1, 1, 1)
		if cmd := call.CommandOf(&c); cmd.Data != nil { // these share one case
			continue
		}
		o.Do(testStart, &c)
		if c.Status == call.Unsupported {
			t.Errorf("%s is not run", name)
		}
	}
}

func TestEveryOperationHasItsCase(t *testing.T) {
	for op := call.Op(0); op.Known(); op++ {
		c := checkCall(1, "user=ann")
		c.Op = op
		c.Limit = parsed(t, "1/1h")
		c.Body.Args = request.Encode(&request.CatchUp{})
		offline(0).Do(testStart, &c)
		if c.Status == call.Unsupported {
			t.Errorf("operation %d is not decided", op)
		}
	}
}
