//go:build deploy

package deploy

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/e2e/framework/s3test"
	"limitd/internal/testutil/testenv"
)

// function is deploy/aws/handler.py in AWS's runtime interface emulator, on the hub.
type function struct {
	*netns.LAN
	emulator *framework.Process
	client   http.Client
	calls    int
}

// mountLayer builds the layer, and adds its files to /opt of one host.
func mountLayer(h *netns.Host) {
	framework.MustRun(h.T, "../..", "make", "dist-lambda", "PLATFORMS=linux/"+runtime.GOARCH, "DIST="+h.Dir)
	h.Shell("unzip -q limitd_*.zip -d layer; mount -t overlay -o lowerdir=layer:/opt layer /opt")
}

func startFunction(l *netns.LAN) *function {
	t := l.T
	l.Hub.WriteFile("handler.py", framework.ReadText(t, awsDir+"handler.py"))
	f := &function{LAN: l, client: http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: l.Dial}}}
	// With their own PID namespace, the emulator's children end with it.
	f.emulator = l.Hub.Start(nil, "unshare", "--pid", "--kill-child", "env", "-i",
		"AWS_ACCESS_KEY_ID=dummy", "AWS_SECRET_ACCESS_KEY=dummy", "AWS_SESSION_TOKEN=dummy", "AWS_EC2_METADATA_DISABLED=true",
		"LIMITD_ADDR="+nodesName, "LIMITD_PROXY_FLAGS=--log-format json", "REDIS_PASSWORD=pw",
		testenv.Program(t, "aws-lambda-rie"), "--runtime-api-address", "127.0.0.1:9001", "--runtime-interface-emulator-address", "127.0.0.1:9000",
		testenv.Program(t, "python3-lambda"), "-m", "awslambdaric", "handler.handler")
	l.Names.Store("function", "127.0.0.1")
	framework.Eventually(t, time.Minute, "the emulator listens", func() bool { return l.Hub.Shell("ss -Hltn sport 9000") != "" })
	return f
}

// invoke returns the function's result, or the text of an error.
func (f *function) invoke() string {
	response, err := f.client.Post("http://function:9000/2015-03-31/functions/function/invocations", "application/json", strings.NewReader(`{"user":"u"}`))
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	result, _ := io.ReadAll(response.Body)
	return string(result)
}

// count checks that an invocation is charged once.
func (f *function) count() error {
	f.calls++
	if got, want := f.invoke(), fmt.Sprintf(`{"statusCode": 200, "remaining": %d}`, 10000-f.calls); got != want {
		return fmt.Errorf("got %s, want %s", got, want)
	}
	return nil
}

func descendants(pid int) (pids []int) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, thread := range threads {
		children, _ := os.ReadFile(thread)
		for field := range strings.FieldsSeq(string(children)) {
			child, _ := strconv.Atoi(field)
			pids = slices.Concat(pids, []int{child}, descendants(child))
		}
	}
	return pids
}

// freeze stops the extension and the runtime, which the emulator never does. The next invocation is already
// waiting when they continue, and must succeed.
func (f *function) freeze(d time.Duration, what string, meanwhile func()) {
	pids := descendants(f.emulator.PID())[1:]
	signal := func(s syscall.Signal) {
		for _, pid := range pids {
			syscall.Kill(pid, s)
		}
	}
	signal(syscall.SIGSTOP)
	end := time.After(d)
	meanwhile()
	<-end
	result := make(chan error)
	go func() { result <- f.count() }()
	time.Sleep(100 * time.Millisecond)
	thawed := time.Now()
	signal(syscall.SIGCONT)
	if err := <-result; err != nil {
		f.T.Fatalf("%s: %v", what, err)
	}
	f.T.Logf("%s during a freeze of %v: the next invocation took %v", what, d, time.Since(thawed))
	time.Sleep(time.Second) // the pools fill
}

// report logs the extension's memory, and the lines that show how long it took to start.
func (f *function) report() {
	for _, pid := range descendants(f.emulator.PID()) {
		if status := framework.ReadText(f.T, fmt.Sprintf("/proc/%d/status", pid)); strings.HasPrefix(status, "Name:\tlimitd\n") {
			f.T.Log(regexp.MustCompile(`(VmHWM|RssAnon).*`).FindAllString(status, -1))
		}
	}
	f.T.Log(strings.Join(regexp.MustCompile(`.*(INIT START|registered).*`).FindAllString(f.emulator.Out.String(), 2), "\n"))
}

// killLeader returns the other tasks.
func killLeader(t *testing.T, tasks []*task) []*task {
	i := -1
	framework.Eventually(t, time.Minute, "a node leads", func() bool {
		i = slices.IndexFunc(tasks, func(tk *task) bool {
			out, _ := tk.CLI("cluster status --json --addr 127.0.0.1")
			return strings.Contains(out, `"role": "leader"`)
		})
		return i >= 0
	})
	tasks[i].die()
	return slices.Delete(tasks, i, i+1)
}

func TestDeployLambda(t *testing.T) {
	t.Parallel()
	if !strings.Contains(framework.ReadText(t, "../../docs/lambda.md"), framework.ReadText(t, awsDir+"handler.py")) {
		t.Error("docs/lambda.md does not quote handler.py")
	}
	p := newPlatform(t, s3test.Start(t), nil)
	mountLayer(p.Hub)
	f := startFunction(p.LAN)
	if got := f.invoke(); !strings.Contains(got, "certainly not charged") {
		t.Fatalf("without a cluster, the handler must run and get the proxy's error; got %s", got)
	}
	var live []*task
	f.freeze(5*time.Second, "an outage ended", func() { live = p.startCluster() })
	f.report()

	syscall.Kill(descendants(f.emulator.PID())[0], syscall.SIGTERM) // the emulator sends the shutdown event
	f.emulator.AwaitLog(`"msg":"stopped"`)
	framework.Eventually(t, time.Minute, "the ports are free", func() bool { return p.Hub.Shell("ss -Hltn") == "" })
	f = startFunction(p.LAN)
	f.calls = 1
	load := &framework.Counters{T: t}
	defer load.Stop()
	load.Start("invocations", func(int64) error {
		time.Sleep(3 * time.Millisecond)
		return f.count()
	})
	load.AwaitProgress()
	live = killLeader(t, live)
	goal := load.Calls[0].Load() + 300
	framework.Eventually(t, 2*time.Minute, "the invocations go on", func() bool { return load.Calls[0].Load() >= goal })
	load.Stop()
	live = p.refill(live)

	f.freeze(15*time.Second, "connections were dropped", func() {
		p.Hub.Shell(`nft 'add table ip idle; add chain ip idle in { type filter hook input priority 0; }'
			for port in $(ss -Htn dst 10.77.0.0/24 | awk '{ sub(/.*:/, "", $4); print $4 }'); do
				nft add rule ip idle in iif br0 tcp dport $port drop
			done`)
	})
	p.Hub.Shell("nft delete table ip idle")
	for _, d := range []time.Duration{3 * time.Second, 15 * time.Second} {
		f.freeze(d, "the leader died", func() { live = killLeader(t, live) })
		live = p.refill(live)
	}
	f.freeze(2*time.Minute, "all nodes were replaced", func() { live = p.replaceAll(live) })
	f.report()
	t.Logf("%d invocations were counted", f.calls)
}
