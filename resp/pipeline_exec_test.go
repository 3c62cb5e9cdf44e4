package resp

import (
	"strings"
	"testing"

	"limitd/internal/proxy/link"
	"limitd/limiter"
)

// Each error in place of EXEC's array, directly and in a batch of the proxy, alone and in a pipeline.
func TestFailedExecClosesOnlyIfItCameAlone(t *testing.T) {
	for _, status := range []limiter.Status{limiter.InDoubt, limiter.TryAgain, limiter.ClusterDown, limiter.Loading, limiter.Busy, limiter.OOM} {
		for text, closes := range map[string]bool{"EXEC": true, "DEL a;EXEC": false, "EXEC;DEL a": false} {
			batch := link.Request{Flags: link.Last, Commands: script(text)}
			for _, input := range [][]byte{script(text), batch.Append(nil)} {
				s := newSession(t, Config{})
				s.limiter.status["bad"] = status
				s.feed(script("MULTI;DEL bad"))
				out, err := s.feed(input)
				queued := text == "DEL a;EXEC" && !triggersResend(status)
				if strings.Contains(out, "QUEUED") != queued || !strings.Contains(out, status.Error()) || (err != nil) != (closes && status != limiter.OOM) {
					t.Errorf("%q: replied %q, and ended with %v", input, out, err)
				}
			}
		}
	}
}
