//go:build sdk

package sdk

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// TestSDKTutorial follows docs/sdk-tutorial.md in each language, with other ports.
func TestSDKTutorial(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	urls := c.EnableHTTP()
	c.StartAll()
	var ports []string
	for i, nd := range c.Nodes {
		ports = append(ports, fmt.Sprint(6381+i), framework.PortOf(nd.Addr), fmt.Sprint(8381+i), framework.PortOf(urls[nd]))
	}
	python, _ := filepath.EvalSymlinks(testenv.Program(t, "python3-sdk"))
	testenv.Program(t, "npm")
	// pip takes Flask and the build tools from this Python, and leaves it unchanged.
	env := []string{"PYTHONUSERBASE=" + t.TempDir(), "PIP_USER=1", "PIP_NO_INDEX=1", "PIP_NO_BUILD_ISOLATION=0"}

	apps := map[string]string{}
	for _, language := range []string{"Python", "Node", "Go"} {
		_, section, _ := strings.Cut(framework.ReadText(t, "../../docs/sdk-tutorial.md"), "\n## "+language+"\n")
		m := regexp.MustCompile("(?s)Save this as `(.+?)`:\n\n```\\w+\n(.*?)```.*?```sh\n(.*?)```").FindStringSubmatch(section)
		if m == nil {
			t.Fatalf("the tutorial has no %s", language)
		}
		// make run, mkdir and curl are the other three commands.
		if code, commands := len(regexp.MustCompile(`(?m)^\s*[^\s/#]`).FindAllString(m[2], -1)), strings.Count(m[3], "\n"); code > 10 || commands > 2 {
			t.Errorf("%s takes %d lines of code and %d commands", language, code, commands)
		}
		address := framework.Addr(framework.ReservePorts(t, 1)[0])
		// The applications share a cluster here, so each needs a limit of its own.
		adapt := strings.NewReplacer(append(ports, "8000", framework.PortOf(address), "5/hour", fmt.Sprintf("5/%dh", 1+len(apps)))...)
		script := adapt.Replace(m[3])
		if language == "Python" {
			script = fmt.Sprintf("PATH=%q:$PATH\n%s", filepath.Dir(python), script)
		}
		startTutorialApp(t, m[1], adapt.Replace(m[2]), script, env)
		apps[language] = "http://" + address
	}
	expect := func(want string) {
		for language, url := range apps {
			var got []string
			for range strings.FieldsSeq(want) {
				status, _ := framework.Fetch(url + "/hello")
				got = append(got, fmt.Sprint(status))
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s answers %v, want %s", language, got, want)
			}
		}
	}
	for language, url := range apps {
		framework.Eventually(t, 5*time.Minute, language+" listens", func() bool { status, _ := framework.Fetch(url); return status == 404 })
	}
	expect("200 200 200")
	leader := c.Leader()
	leader.Kill()
	for _, nd := range c.Others(leader) {
		c.AwaitReady(nd)
	}
	expect("200 200 429")
}

// startTutorialApp runs a script in a directory beside a clean copy of the clients.
func startTutorialApp(t *testing.T, name, code, script string, env []string) {
	dir := filepath.Join(t.TempDir(), "hello")
	framework.MustRun(t, "../..", "sh", "-ec", `mkdir "$0/hello" "$0/limitd"
tar -c --exclude node_modules --exclude dist go.mod go.sum client internal/base/redisclient sdk | tar -x -C "$0/limitd"`, filepath.Dir(dir))
	if err := os.WriteFile(filepath.Join(dir, name), []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	var out framework.Output
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append(os.Environ(), env...), &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		if cmd.Wait(); t.Failed() {
			t.Logf("%s printed:\n%s", name, framework.Tail(out.String(), 30))
		}
	})
}
