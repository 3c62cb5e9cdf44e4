//go:build e2e

package frontend

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// startDev returns a client and the HTTP address of `limitd dev`.
func startDev(t *testing.T, args ...string) (framework.Client, string) {
	dir := t.TempDir()
	p := framework.Launch(t, dir, "dev", append([]string{"dev", "--port", "0", "--json"}, args...)...)
	var addrs struct{ RESP, HTTP string }
	framework.Eventually(t, 20*time.Second, "the addresses", func() bool {
		_, text, _ := strings.Cut(p.Out.String(), "{") // the log comes first
		return json.Unmarshal([]byte("{"+text), &addrs) == nil
	})
	t.Cleanup(func() {
		p.Terminate()
		if files, _ := os.ReadDir(dir); len(files) > 0 {
			t.Errorf("limitd dev wrote %v", files)
		}
	})
	return framework.Dial(t, addrs.RESP), addrs.HTTP
}
