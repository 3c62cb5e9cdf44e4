package call

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/state"
)

func TestAnErrorBecomesAStatusAndAText(t *testing.T) {
	for _, tc := range []struct {
		err    error
		status Status
		prefix string
	}{
		{nil, OK, "OK"},
		{IDsFull, IDsFull, "OOM limits.max_ids"},
		{Errorf(NoPolicy, "ERR no policy %d", 7), NoPolicy, "ERR no policy 7"},
		{state.NoRoom("OOM no room"), OOM, "OOM no room"},
		{fmt.Errorf("storing: %w", counter.ErrLogFull), LogFull, "ERR the log of a key"},
		{errors.New("bad argument"), Invalid, "ERR bad argument"},
	} {
		c := Call{Status: Busy, Detail: "of an earlier attempt"}
		SetError(&c, tc.err)
		if c.Status != tc.status || !strings.HasPrefix(c.ErrorText(), tc.prefix) {
			t.Errorf("%v: status %d and %q, want %d and %q", tc.err, c.Status, c.ErrorText(), tc.status, tc.prefix)
		}
	}
}
