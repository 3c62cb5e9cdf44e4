//go:build e2e

package manual

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/internal/testutil/testenv"
)

// TestOperateFromAFile runs the operator's procedures on nodes that a file lists, where
// TestDeployPage uses --peers. Each step must find exactly the count that the steps before
// have left. The last one finds what the backup held.
func TestOperateFromAFile(t *testing.T) {
	t.Parallel()
	out := paste(t, otherPorts(t, framework.ReadText(t, "testdata/operate.sh")))

	var left []int64
	for _, r := range pages.ThrottleReplies(out) {
		if r[0] != 0 || r[1] != 16 {
			t.Errorf("CL.THROTTLE answered %v", r)
		}
		left = append(left, r[2])
	}
	// Eight charges, the backup after the sixth. The restore forgets the seventh.
	if want := "[15 14 13 12 11 10 9 9]"; fmt.Sprint(left) != want {
		t.Errorf("left after each step %v, want %s", left, want)
	}
	if t.Failed() {
		t.Log(out)
	}
}

// otherPorts replaces the ports of the page by reserved ones.
func otherPorts(t *testing.T, script string) string {
	ports := map[string]string{}
	return regexp.MustCompile(`\b[67]38[0-9]\b`).ReplaceAllStringFunc(script, func(port string) string {
		if ports[port] == "" {
			ports[port] = strconv.Itoa(framework.ReservePorts(t, 1)[0])
		}
		return ports[port]
	})
}

// paste runs the script in one shell that stops at the first line that fails, and
// ends whatever the script left running.
func paste(t *testing.T, script string) string {
	dir := t.TempDir()
	bin := filepath.Join(dir, "bin")
	if err := os.Mkdir(bin, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(framework.Binary, filepath.Join(bin, "limitd")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", "-e", "-x", "-s")
	cmd.Stdin = strings.NewReader(script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+filepath.Dir(testenv.Program(t, "redis-cli"))+":"+os.Getenv("PATH"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 5 * time.Second // for what the script left running, which holds its output
	var out framework.Output
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	group := -cmd.Process.Pid // the shell and the nodes that it started
	t.Cleanup(func() { syscall.Kill(group, syscall.SIGKILL) })
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case err := <-ended:
		if err != nil {
			logs, _ := exec.Command("sh", "-c", `tail -n 15 "$0"/*/n?.log`, dir).CombinedOutput()
			t.Fatalf("the page stops (%v) after:\n%s\n%s", err, framework.Tail(out.String(), 30), logs)
		}
	case <-time.After(3 * time.Minute):
		t.Fatalf("the page hangs after:\n%s", framework.Tail(out.String(), 30))
	}
	return out.String()
}
