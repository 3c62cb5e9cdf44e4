//go:build shards

package shards

import (
	"encoding/pem"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/base/shards"
	"limitd/internal/testutil/testcert"
)

// refuses runs a command that must fail with a text.
func (s *site) refuses(text string, args ...string) {
	s.t.Helper()
	if out, code := s.try(args...); code != 2 || !strings.Contains(out, text) {
		s.t.Fatalf("%v should fail with %q, but has the exit code %d:\n%s", args, text, code, out)
	}
}

// name is what limitd shard calls the proxy.
func (p proxy) name() string { return "127.0.0.1 (--listen " + p.addr(0) + ")" }

// startNodesWith starts nodes that have another certificate.
func (s *site) startNodesWith(cert *testcert.Cert) *shard {
	s.flags[slices.Index(s.flags, "--tls-cert")+1] = cert.CertFile
	s.flags[slices.Index(s.flags, "--tls-key")+1] = cert.KeyFile
	return s.startNodes()
}

func TestSplitNeedsClusterClients(t *testing.T) {
	s := startSite(t)
	s.enable()
	plain, idle := s.launchProxy("--sharded", s.shards), s.launchProxy("--cluster", s.shards)
	r := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{plain.addr(0)}, Password: password})
	defer r.Close()
	if err := r.Incr(t.Context(), tags[3]).Err(); err != nil {
		t.Fatal(err)
	}
	a, b := s.shards[0], s.startNodes()
	framework.Eventually(t, time.Minute, "shard list names only the proxy without --sharded", func() bool {
		return strings.HasSuffix(s.run("shard", "list", "--addr", a.addr), ": "+idle.name()+"\n")
	})
	framework.Dial(t, plain.addr(0)).Expect("NOAUTH", "CLUSTER SLOTS")
	s.refuses(plain.name(), "shard", "disable", "--addr", a.addr)
	s.refuses("for the slots: "+plain.name()+".", "shard", "split", "--addr", a.addr, "--to", b.addr)
	if m := a.readInfo().State; len(m.Shards) != 1 {
		t.Errorf("the split has begun: %+v", m)
	}
	s.run("shard", "split", "--addr", a.addr, "--to", b.addr, "--force")

	wantCount(t, startDriver(t, "go-redis", plain.port), tags[3], 1)
	s.split(b)
}

// The proxy does not trust the authority of the new nodes, but the command does.
func TestSplitWaitsForTheProxies(t *testing.T) {
	s := startSite(t)
	s.enable()
	a, p := s.shards[0], s.launchProxy("--sharded", s.shards)
	counters := &framework.Counters{T: t}
	defer counters.Stop()
	for _, client := range outageClients {
		countWith(counters, client, startDriver(t, client, p.port))
	}
	trusted, other := s.startNodes(), testcert.NewCA(t.TempDir(), "other")
	var both []byte
	for _, ca := range []*testcert.Cert{s.ca, other} {
		both = append(both, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Leaf.Raw})...)
	}
	s.caFile = framework.TempFile(t, "both.pem", string(both))
	b := s.startNodesWith(other.Issue("b", time.Now().Add(time.Hour), "127.0.0.1"))

	s.refuses("logs say why: "+p.name()+".", "shard", "split", "--addr", a.addr, "--to", b.addr, "--allow-pause")
	if m := a.readInfo().State; m.Step != shards.Planned {
		t.Fatalf("the map is %+v", m)
	}
	counters.AwaitProgress()
	s.run("shard", "split", "--addr", a.addr, "--cancel")
	s.run("shard", "list", "--addr", a.addr)
	counters.AwaitProgress()
	s.run("shard", "split", "--addr", a.addr, "--to", trusted.addr, "--allow-pause")
	trusted.awaitHealthy()
	for _, sh := range []*shard{a, trusted} { // the other shard stands in during each election
		sh.killLeader()
		counters.AwaitProgress()
	}
}

func TestShardHasItsOwnNameOrThatOfSNI(t *testing.T) {
	const sni = "limitd.example"
	s, until := newSite(t), time.Now().Add(time.Hour)
	a := s.startNodesWith(s.ca.Issue("a", until, sni, "127.0.0.1"))
	s.run("cluster", "init", "--addr", a.addr)
	a.awaitHealthy()
	s.enable()
	r := s.startProxy("--sni", sni).clusterClient()
	for _, name := range []string{"127.0.0.1", sni} {
		added := s.startNodesWith(s.ca.Issue(name, until, name))
		s.run("shard", "split", "--addr", a.addr, "--to", added.addr, "--sni", sni)
	}
	for _, tag := range tags {
		framework.WantReply(t, r, "1", "INCR", tag)
	}
}

func TestInterruptedSplit(t *testing.T) {
	r := startRig(t)
	a, b := r.shards[0], r.addNodes()
	interruptAt := func(name string) (*framework.Process, step) {
		command := r.startSplit(a, b)
		st := r.runTo(command, name)
		r.signal(command, syscall.SIGINT)
		return command, st
	}
	command, st := interruptAt("after SET planned/2 at b")
	r.fails(command, "--cancel")
	st.pass <- false

	command, st = interruptAt("after LOAD at b")
	command.AwaitLog("finishing the split")
	r.signal(command, syscall.SIGINT)
	r.fails(command, "Nobody serves the moving keys")
	st.pass <- false
	r.fails(r.launch("shard", "split", "--addr", a.addr, "--cancel"), "cannot be cancelled")
	began := time.Now()
	r.patient[1].Expect("MOVED", "GET "+tags[0])
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("a key that does not move has waited for %v", took)
	}

	command, st = interruptAt("after LOAD at b")
	command.AwaitLog("finishing the split")
	st.pass <- true
	r.succeeds(command)
	r.checkSettled(r.shards, 0, 0, 1, 1)
}
