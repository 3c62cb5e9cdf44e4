package limiter

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"limitd/fsm"
	"limitd/internal/policy"
)

// followerOf routes a second limiter on the same state to leader. Its link
// hands over one request at a time, like a peer connection.
type followerOf struct {
	*fakeCluster
	requests chan func()
	leader   *Limiter
}

func (followerOf) Leading() bool { return false }

func (f followerOf) Forward(payload []byte, timeout time.Duration) ([]byte, fsm.Outcome) {
	replies := make(chan []byte, 1)
	f.requests <- func() { f.leader.Serve(payload, timeout, func(b []byte) { replies <- b }) }
	return <-replies, fsm.Applied
}

func (c *fakeCluster) follower(t *testing.T, leader *Limiter) *Limiter {
	f := followerOf{c, make(chan func()), leader}
	go func() {
		for serve := range f.requests {
			serve()
		}
	}()
	l := New(patientConfig(), c.f, c, f)
	t.Cleanup(func() { l.Close(); close(f.requests) })
	return l
}

// slowCompiler makes each compilation of l announce itself and wait for a signal.
func slowCompiler(l *Limiter) (began, finish chan struct{}, count *atomic.Int32) {
	began, finish, count = make(chan struct{}, 100), make(chan struct{}), new(atomic.Int32)
	l.docs.mu.Lock()
	defer l.docs.mu.Unlock()
	l.docs.load = func(text []byte) (*policy.Document, error) {
		count.Add(1)
		began <- struct{}{}
		<-finish
		return policy.Load(text)
	}
	return began, finish, count
}

func askLater(l *Limiter, c Call) chan Status {
	done := make(chan Status, 1)
	go func() { done <- ask(l, c).Status }()
	return done
}

// wantAnswer fails the test if a call is not answered while a compilation is held up.
func wantAnswer(t *testing.T, what string, done chan Status) {
	t.Helper()
	select {
	case s := <-done:
		if s != OK {
			t.Fatalf("%s: %v", what, s)
		}
	case <-time.After(30 * time.Second):
		t.Fatalf("%s waits for a compilation", what)
	}
}

func rollbackCall(version string) Call {
	return Call{Op: Command, Body: &Body{Args: [][]byte{[]byte(CommandPolicyRollback), []byte(version), nil}}}
}

func TestChecksDoNotWaitForAProposal(t *testing.T) {
	f := newFake()
	leader := f.limiter(t, nil)
	follower := f.follower(t, leader)
	for i := range keptDocuments + 2 {
		ask(leader, setCall(perUser(100+i)))
	}
	began, finish, _ := slowCompiler(leader)
	for _, change := range []Call{rollbackCall("1"), setCall(perUser(200))} {
		changed := askLater(follower, change)
		<-began
		wantAnswer(t, "a check on the leader", askLater(leader, checkCall(1, "u=a")))
		wantAnswer(t, "a forwarded check", askLater(follower, checkCall(1, "u=a")))
		finish <- struct{}{}
		wantAnswer(t, "the change", changed)
	}
}

func TestANodeCompilesWhatItAppliesOnceAndByItself(t *testing.T) {
	f := newFake()
	leader := f.limiter(t, nil)
	follower, successor := f.follower(t, leader), f.limiter(t, nil)
	followerBegan, followerFinish, _ := slowCompiler(follower)
	defer close(followerFinish)
	began, finish, count := slowCompiler(successor)
	ask(leader, setCall(perUser(100)))
	<-followerBegan
	<-began
	wantAnswer(t, "a follower's first check", askLater(follower, checkCall(1, "u=a")))

	check := askLater(successor, checkCall(1, "u=a"))
	wantAnswer(t, "a plain call on a new leader", askLater(successor, Call{Key: []byte("k"), Limit: parsed(t, "9/1h"), Cost: 1}))
	close(finish)
	wantAnswer(t, "a check on a new leader", check)
	if count.Load() != 1 {
		t.Errorf("%d compilations of one document", count.Load())
	}
}

const alwaysPolicy = `policy.p.rule = [{name="r", by="u", limits="log:5/1h", charge="always"}]`

func TestAlwaysNeedsItsFeatureLevel(t *testing.T) {
	f := newFake()
	leader := f.limiter(t, nil)
	follower := f.follower(t, leader)
	if set := setCall(alwaysPolicy); follower.CheckProposal(&set) != nil || ask(follower, set).Status == OK || leader.Stats().Rounds != 0 {
		t.Error("the document went to the leader, which may be too old to say why it refuses it")
	}
	for _, l := range []*Limiter{leader, follower} {
		if c := ask(l, setCall(alwaysPolicy)); c.Status != NeedsUpgrade {
			t.Errorf("at level 3: %v", c.ErrorText())
		}
	}
	f.version.Store(fsm.VersionAlways)
	ask(follower, setCall(alwaysPolicy))
	for i, l := range []*Limiter{leader, follower} {
		entries := f.batches.Load()
		c := ask(l, checkCall(6, fmt.Sprint("u=", i)))
		if c.Status != OK || c.Verdict.Allowed || !c.MayHaveChanged() || f.batches.Load() != entries+1 || l.Stats().DeniedLocal != 0 {
			t.Errorf("a denial that records: %v, %+v", c.Status, c.Body.Check)
		}
		if c := ask(l, checkCall(0, fmt.Sprint("u=", i))); c.Verdict.Allowed || c.MayHaveChanged() || l.Stats().DeniedLocal != 1 {
			t.Errorf("a denial without a cost: %v, %+v", c.Status, c.Body.Check)
		}
	}
}

// storeUnchecked stores a document as a release that accepted it would have.
func storeUnchecked(t *testing.T, f *fakeCluster, text string) {
	old := f.limiter(t, nil)
	old.docs.mu.Lock()
	old.docs.load = func([]byte) (*policy.Document, error) { return &policy.Document{}, nil }
	old.docs.mu.Unlock()
	ask(old, setCall(text))
	if old.docs.Current().Sum != sha256.Sum256([]byte(text)) {
		t.Fatal("the document was not stored")
	}
}

func TestStoredUnsafeDocumentsLimit(t *testing.T) {
	for name, rules := range map[string]string{
		"cycle": `{name="x", limits="log:2/1h", replaces="y"}, {name="y", limits="9/1h", replaces="z"}, {name="z", limits="9/1h", replaces="x"}`,
		"reset": `{name="r", budget="b", limits="log:2/1h", reset_on_success=true}`,
	} {
		f, text := newFake(), "policy.p.rule = ["+rules+"]"
		storeUnchecked(t, f, text)
		l, admitted := f.limiter(t, nil), 0
		for i := range 5 {
			c, commit := checkCall(1, "u=a"), settleCall(fmt.Sprint(i), Commit, 0)
			c.Body.Hold, commit.Body.Hold.Outcome = Hold{Name: commit.Body.Hold.Name, TTL: 1e9}, Success
			admitted += int(oneIf(ask(l, c).Verdict.Allowed))
			ask(l, commit)
		}
		ask(l, setCall(perUser(1)))
		set, rollback := ask(l, setCall(text)), ask(l, rollbackCall("1"))
		if admitted != 2 || !strings.Contains(set.ErrorText(), "invalid policy document") || rollback.Status != OK {
			t.Errorf("%s: %d of 5 admitted; applying it: %v; rolling back to it: %v", name, admitted, set.Status, rollback.Status)
		}
	}
}

func TestDocumentIsCompiledAfterAnIdlePeriod(t *testing.T) {
	const idleTime = time.Minute + time.Millisecond // no multiple of watchStep
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		leader := f.limiter(t, nil)
		follower := f.follower(t, leader)
		_, finish, count := slowCompiler(follower)
		time.Sleep(idleTime)
		ask(leader, setCall(perUser(100)))
		time.Sleep(watchStep)
		synctest.Wait()
		if count.Load() != 1 {
			t.Errorf("%d compilations began within %v", count.Load(), watchStep)
		}
		late := f.follower(t, leader)
		time.Sleep(idleTime)
		close(finish)
		time.Sleep(watchStep)
		for name, l := range map[string]*Limiter{"applied it": follower, "started with it": late} {
			doc := l.docs.Current()
			if doc == nil || doc.Sum != sha256.Sum256([]byte(perUser(100))) {
				t.Errorf("the document is not in use on the node that %s", name)
			}
		}
	})
}
