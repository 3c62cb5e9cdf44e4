//go:build linux && kubernetes

package kubernetes

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// roundPause is how long a shardApp waits between its rounds.
const roundPause = 50 * time.Millisecond

// shardApp is an application with one worker, which fails open. In each round, it charges a key of each of two shards.
// Its client is redis-py, in the network of a pod that has the sidecar.
type shardApp struct {
	ns     *namespace
	name   string
	shards [2]*load        // each has one caller, for that shard's key
	split  atomic.Bool     // the keys have different owners, so each round also offers them to the wrong ones
	spent  [2]atomic.Int64 // nanoseconds in the calls on each key
	starts int
	stop   func()
}

func (ns *namespace) newShardApp(name string) *shardApp {
	a := &shardApp{ns: ns, name: name, stop: func() {}}
	for i, tag := range []string{"{b}", "{a}"} {
		a.shards[i] = &load{ns, []*caller{{key: tag + name, last: time.Now(), rewindTo: -1}}}
	}
	return a
}

// deploy starts a new pod, whose proxy has some flags, and then a new client there in place of the old one.
func (a *shardApp) deploy(flags ...string) {
	ns := a.ns
	ns.t.Helper()
	example, err := os.ReadFile("../../deploy/sidecar/kubernetes.yaml")
	ns.must(err)
	a.starts++
	name := fmt.Sprint(a.name, a.starts)
	ns.write("app.yaml", strings.NewReplacer("#tls ", "", "registry.example.com/app:1", pauseImage,
		"name: app", "name: "+name, "app: app", "app: "+name,
		"--addr=limitd-peers", strings.Join(flags, "\n            - ")).Replace(string(example)))
	ns.sh("kubectl create -f app.yaml\nkubectl rollout status deployment " + name)
	pid := ns.sh("pgrep --newest -f '^[^ ]*limitd proxy .*limitd-peers." + ns.name + ".svc'")
	password := ns.secret("limitd", "password")
	a.stop()
	a.startClient(pid, password)
	ns.sh(fmt.Sprint("kubectl delete deployment --ignore-not-found --wait=false ", a.name, a.starts-1))
}

func (a *shardApp) startClient(pid, password string) {
	t := a.ns.t
	cmd := exec.CommandContext(t.Context(), "nsenter", "--target", pid, "--net", python, "testdata/cluster_client.py", password)
	cmd.Stderr = t.Output()
	requests, errIn := cmd.StdinPipe()
	replies, errOut := cmd.StdoutPipe()
	a.ns.must(errors.Join(errIn, errOut, cmd.Start()))
	client := clusterClient{requests, bufio.NewScanner(replies)}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(roundPause) {
			a.round(client)
		}
		requests.Close()
		cmd.Wait()
	})
	a.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(a.stop)
}

func (a *shardApp) round(client clusterClient) {
	for shard, l := range a.shards {
		c, began := l.callers[0], time.Now()
		c.record(client.throttle(0, c.key))
		a.spent[shard].Add(int64(time.Since(began)))
		if !a.split.Load() {
			continue
		}
		other := 1 - shard
		if _, err := client.throttle(6380+other, c.key); err == nil {
			a.ns.t.Errorf("shard %d has charged %s, which belongs to shard %d", other, c.key, shard)
		}
	}
}

// checkRate checks that the calls to a lost shard cost less than a fifth of the application's rate. It compares
// them with the calls to the other shard, which a busy machine slows down as much.
func (a *shardApp) checkRate(step string, lost int) {
	a.ns.t.Helper()
	const window = 3 * time.Second
	for shard := range a.spent {
		a.spent[shard].Store(0)
	}
	began := time.Now()
	for time.Since(began) < window {
		a.shards[1-lost].checkNoErrors(step)
	}
	failing, served, all := time.Duration(a.spent[lost].Load()), time.Duration(a.spent[1-lost].Load()), time.Since(began)
	report := a.ns.t.Logf
	if failing == 0 || served == 0 || failing-served > all/5 {
		report = a.ns.t.Errorf
	}
	report("%s: of %v, %s has spent %v on the lost shard, and %v on the other", step, all, a.name, failing, served)
}

// checkNoErrors checks the keys of both shards.
func (a *shardApp) checkNoErrors(step string) {
	a.ns.t.Helper()
	for _, l := range a.shards {
		l.checkNoErrors(step)
	}
}

// clusterClient is testdata/cluster_client.py.
type clusterClient struct {
	requests io.Writer
	replies  *bufio.Scanner
}

func (c clusterClient) throttle(port int, key string) (reply []int64, _ error) {
	fmt.Fprintln(c.requests, port, "CL.THROTTLE", key, capacity-1, 1, 3600)
	if !c.replies.Scan() {
		return nil, errors.New("the client has exited")
	}
	if json.Unmarshal(c.replies.Bytes(), &reply) != nil {
		return nil, errors.New(c.replies.Text())
	}
	return reply, nil
}
