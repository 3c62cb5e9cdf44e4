//go:build sdk

package sdk

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	sdk "limitd/client"
	"limitd/client/limitdtest"
	"limitd/e2e/framework"
)

// The driver is built as a user would build it: in a module of its own, outside the checkout.
func TestSDKGo(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	checkout, _ := filepath.Abs("../..")
	if err := os.CopyFS(dir, os.DirFS("go")); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"mod", "init", "driver"}, {"mod", "edit", "-replace", "limitd=" + checkout}, {"mod", "tidy"}, {"build"}} {
		cmd := exec.Command("go", args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, out)
		}
	}
	sums, err := os.ReadFile(filepath.Join(dir, "go.sum"))
	if server := regexp.MustCompile(`\S*(raft|lua|bbolt|redcon)\S*`).FindAll(sums, -1); err != nil || server != nil {
		t.Errorf("go mod tidy fetched the server's dependencies: %s %v", server, err)
	}
	runScenarios(t, dir, filepath.Join(dir, "driver"))
}

func TestSDKGoTestHelper(t *testing.T) {
	t.Setenv("LIMITD_BIN", framework.Binary)
	policyFile := filepath.Join(t.TempDir(), "policies.toml")
	write := func(limit string) {
		if err := os.WriteFile(policyFile, fmt.Appendf(nil, `policy.p.rule = [{ name = "r", limits = %q }]`, limit), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("log:1/30m")

	node := limitdtest.Start(t, limitdtest.Options{Policy: policyFile})
	limits := node.Client // pass this to your application
	expect := func(allowed bool) {
		t.Helper()
		if d, err := limits.Take(t.Context(), sdk.Request{Policy: "p"}); err != nil || d.Allowed != allowed {
			t.Fatalf("at %v: got %+v, %v", node.Now(), d, err)
		}
	}
	expect(true)
	node.Advance(30*time.Minute - time.Millisecond)
	expect(false)
	node.Advance(time.Millisecond)
	expect(true)

	write("fixed:1/month")
	node.Load(policyFile)
	expect(true)
	nextMonth := time.Date(node.Now().Year(), node.Now().Month()+1, 1, 0, 0, 0, 0, time.UTC)
	node.AdvanceTo(nextMonth.Add(-time.Millisecond))
	expect(false)
	node.AdvanceTo(nextMonth)
	expect(true)

	node.Stop()
	if conn, err := net.Dial("tcp", node.Addr); err == nil {
		conn.Close()
		t.Error("the node still listens")
	}

	write("often")
	for program, want := range map[string]string{framework.Binary: "often", policyFile + ".absent": "LIMITD_BIN"} {
		t.Setenv("LIMITD_BIN", program)
		failed := fatalRecorder{t, make(chan string, 1)}
		go func() {
			limitdtest.Start(failed, limitdtest.Options{Policy: policyFile})
			failed.message <- "it started"
		}()
		if got := <-failed.message; !strings.Contains(got, want) {
			t.Errorf("got %q, want an error with %q", got, want)
		}
	}
}

type fatalRecorder struct {
	testing.TB
	message chan string
}

func (r fatalRecorder) Fatalf(format string, args ...any) {
	r.message <- fmt.Sprintf(format, args...)
	runtime.Goexit()
}
