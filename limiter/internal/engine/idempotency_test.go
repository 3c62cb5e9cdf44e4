package engine

import (
	"testing"
)

func TestLeaseBytes(t *testing.T) {
	const frame = "\x02\x01\x15\x0d\x40\x00\x01a\x00\x01k\x09log:10/1h\x02\x0e\x00"
	if got := AppendRequest(nil, frameV2, []Call{leaseCall(t)}); string(got) != frame {
		t.Errorf("the request changed: %q", got)
	}
}
