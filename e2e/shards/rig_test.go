//go:build shards

package shards

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/base/shards"
	"limitd/internal/testutil/testenv"
)

// rig is a sharded site behind relays, with a witness.
type rig struct {
	*site
	*witness
	relays
	ballast ballast
}

// startRig sets cluster time an hour behind the wall clock, which exposes a new shard that reads the latter.
func startRig(t *testing.T, flags ...string) *rig {
	return startRigAt(t, time.Hour, patience, flags...)
}

// startRigAt takes the lag of cluster time, and the timeout of the callers' proxy. It makes the test
// parallel, because a rig mostly waits for its faults.
func startRigAt(t *testing.T, lag, timeout time.Duration, flags ...string) *rig {
	t.Parallel()
	r := &rig{site: newSite(t, flags...), relays: relays{steps: make(chan step)}}
	first := r.addNodes()
	framework.Eventually(t, time.Minute, "the first cluster starts", func() bool {
		return first.Nodes[0].Client.Do(t.Context(), "RL.CLUSTER", "INIT", "TIME", time.Now().Add(-lag).UnixNano()).Err() == nil
	})
	first.awaitHealthy()
	if behind := time.Since(time.Unix(0, nodeInfo(first.Leader()).Now)); behind.Round(time.Hour) != lag {
		t.Fatalf("cluster time is %v behind the wall clock", behind)
	}
	r.enable()
	patient := r.startProxy("--timeout", timeout.String())
	r.ballast = storeBallast(t, patient.patientClient())
	r.witness = startWitness(t, patient, r.startProxy("--timeout", "500ms"))
	r.stepping.Store(true)
	return r
}

func (r *rig) addNodes() *shard {
	added := r.startNodes()
	r.cover(r.site, added)
	return added
}

// nodeInfo is zero if the node does not answer.
func nodeInfo(nd *framework.Node) (info shards.Info) {
	text, _ := nd.Client.Do(context.Background(), "RL.SHARD", "GET").Text()
	_ = json.Unmarshal([]byte(text), &info)
	return info
}

func (r *rig) launchSplit(source, to *shard, flags ...string) *framework.Process {
	return r.launch(append([]string{"shard", "split", "--addr", source.addr, "--to", to.addr}, flags...)...)
}

// startSplit allows any pause, because the relays delay the rehearsal.
func (r *rig) startSplit(source, to *shard) *framework.Process {
	return r.launchSplit(source, to, "--allow-pause")
}

// nextStep returns false when the command has ended.
func (r *rig) nextStep(command *framework.Process) (step, bool) {
	r.t.Helper()
	select {
	case st := <-r.steps:
		return st, true
	case <-command.Done:
	case <-time.After(2 * time.Minute):
		r.t.Fatalf("the command hangs:\n%s", command.Out)
	}
	return step{}, false
}

// runTo lets a command run up to a step, and returns that without passing it.
func (r *rig) runTo(command *framework.Process, name string) step {
	r.t.Helper()
	for {
		st, ok := r.nextStep(command)
		if !ok {
			r.t.Fatalf("the command has ended without the step %q:\n%s", name, command.Out)
		}
		if st.name == name {
			return st
		}
		st.pass <- true
	}
}

// kill ends a command at a step, and drops the other steps that it has begun.
func (r *rig) kill(command *framework.Process, at step) {
	command.Kill()
	for {
		at.pass <- false
		select {
		case at = <-r.steps:
		case <-time.After(50 * time.Millisecond):
			return
		}
	}
}

// finish lets a command run to its end, and reports whether it has succeeded.
func (r *rig) finish(command *framework.Process) bool {
	for st, ok := r.nextStep(command); ok; st, ok = r.nextStep(command) {
		st.pass <- true
	}
	return command.ExitCode() == 0
}

func (r *rig) succeeds(command *framework.Process) {
	r.t.Helper()
	if !r.finish(command) {
		r.t.Fatalf("%s:\n%s", command.Name, command.Out)
	}
}

func (r *rig) fails(command *framework.Process, text string) {
	r.t.Helper()
	if r.finish(command) || !strings.Contains(command.Out.String(), text) {
		r.t.Fatalf("%s should fail with %q:\n%s", command.Name, text, command.Out)
	}
}

// awaitPorts waits until the proxies reach some shards.
func (r *rig) awaitPorts(count int) {
	r.t.Helper()
	for _, port := range slices.Concat(r.patient[:count], r.hasty[:count]) {
		framework.Eventually(r.t, time.Minute, "the proxy reaches a shard", func() bool { return port.ClusterShards(r.t.Context()).Err() == nil })
	}
}

// checkSettled checks that no split is unfinished, that each tag has the given owner, and that each key is stored once.
func (r *rig) checkSettled(all []*shard, owners ...int) {
	r.t.Helper()
	r.awaitPorts(len(all))
	r.AwaitProgress()
	r.ballast.check()
	served := r.probe(r.patient, all)
	for i, tag := range tags {
		if !slices.Equal(served[tag], owners[i:i+1]) {
			r.t.Errorf("the shards %v serve %s, want %d", served[tag], tag, owners[i])
		}
	}
	keys := 0
	for i, sh := range all {
		info := nodeInfo(sh.Leader())
		keys += info.Keys
		if s := info.State; s == nil || s.Step != shards.Done || len(s.Shards) != len(all) {
			r.t.Errorf("shard %d has the map %+v", i, s)
		}
	}
	// A tag has two keys of the ballast, and for each charge one of a caller and one of the probes.
	if want := ballastKeys + len(tags)*(2+2*len(charges)); keys != want {
		r.t.Errorf("the shards store %d keys, want %d", keys, want)
	}
	r.run("shard", "list", "--addr", all[len(all)-1].addr)
	if testenv.Failed(r.t) {
		r.t.FailNow()
	}
}

// awaitMetric waits until a shard's first node exports a line. It restarts a node that has no HTTP listener.
func (s *site) awaitMetric(sh *shard, line string) {
	s.t.Helper()
	nd := sh.Nodes[0]
	if !slices.Contains(nd.Args, "--http-listen") {
		nd.Args = append(nd.Args, "--http-listen", framework.ReserveAddr(s.t, 1))
		nd.Kill()
		sh.Start(nd)
	}
	web := http.Client{Transport: &http.Transport{TLSClientConfig: s.secure.Clone()}, Timeout: 10 * time.Second}
	defer web.CloseIdleConnections()
	framework.Eventually(s.t, time.Minute, nd.ID+" exports "+line, func() bool {
		response, err := web.Get("https://default:" + password + "@" + nd.Args[len(nd.Args)-1] + "/metrics")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return strings.Contains(string(text), "\n"+line+"\n")
	})
}

// awaitLeading returns the leader once all nodes follow it.
func (sh *shard) awaitLeading() (leader *framework.Node) {
	sh.T.Helper()
	framework.Eventually(sh.T, time.Minute, "all nodes of "+sh.letter()+" have a leader", func() bool {
		leader = nil
		for _, nd := range sh.Nodes {
			if nd.Client.Status()["ready"] != int64(1) {
				return false
			}
			if nd.Client.InfoFields()["raft_role"] == "leader" {
				leader = nd
			}
		}
		return leader != nil
	})
	return leader
}

func (sh *shard) killAll() {
	for _, nd := range sh.Nodes {
		nd.Kill()
	}
}
