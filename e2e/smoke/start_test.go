//go:build e2e

package smoke

import (
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestServeWithoutConfigIsReadyAtOnce(t *testing.T) {
	dir, ports := t.TempDir(), framework.ReservePorts(t, 2)
	r := framework.Dial(t, framework.Addr(ports[0]))
	for range 3 {
		began := time.Now()
		p := framework.StartSingle(t, dir, ports)
		framework.Eventually(t, 10*time.Second, "the first connection", func() bool {
			_, err := r.Throttle("user:42", 15, 16, 86400, 1)
			slowStart := framework.ErrorCode(err) == "LOADING" && time.Since(began) >= 200*time.Millisecond // limits.leader_wait
			if framework.ErrorCode(err) != "" && !slowStart {
				framework.FailUnlessStalled(t, began, "it accepted a connection before it could decide: %v", err)
			}
			return err == nil
		})
		framework.CheckLatency(t, "the first answer", 3*time.Second, time.Since(began), began)
		p.Kill()
	}
}
