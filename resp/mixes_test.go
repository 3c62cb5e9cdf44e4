package resp

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/auth"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

var (
	mixSeeds  = flag.Uint64("mix-seeds", testenv.Size[uint64](4, 24), "seeds of TestMixesOfFeatures")
	firstSeed = flag.Uint64("seed", 0, "the first seed of TestMixesOfFeatures and of the comparisons with redis-server")
)

// TestMixesOfFeatures plays an application and its operator at random, and checks what they
// rely on:
//
//   - admitted work is charged or held, and stays within the limit;
//   - a banned key is never admitted;
//   - shadow rules, asynchronous durability and regional admissions change no answer: a twin cluster that has them
//     gets the same commands.
//
// A new feature adds a step to mixSteps, and a situation to the list below.
func TestMixesOfFeatures(t *testing.T) {
	seen := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*mixSeeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(testnode.Start))
				m := newMix(t, seed, seen)
				for range 300 {
					mixSteps[m.rnd.IntN(len(mixSteps))](m)
					m.checkBooks()
				}
				m.checkJobs()
				seen["answered early"] += int(m.clusters[1].Leader.Stats().Async.Calls)
				seen["admitted regionally"] += int(m.clusters[1].Follower.Stats().Regional.Admitted)
			})
		})
	}
	if testenv.Quick() {
		return // so few seeds do not meet every situation
	}
	for _, situation := range []string{
		"admitted", "denied", "replayed", "retried after its hold ended", "late commit", "banned", "banned without a quorum",
		"exported beside an open period", "export refused", "adjustment of a purged total", "adjustment of a purged total at full memory",
		"degraded", "in doubt", "revoked", "admitted at full memory", "low disk", "held across a window", "answered early", "paid with credits", "delayed after a burst", "found a denied key",
		"refunded", "refunded at full memory", "retried after a refund", "refunded after its window", "adjusted", "purged", "paused", "copied in a pause", "resumed", "admitted regionally",
		"charged on expiry", "charged on expiry at full memory", "charged on expiry after an edit", "job committed late",
		"called a shared function", "called a tenant's function", "function rolled back",
		"transaction ran", "transaction met a change", "transaction without a quorum", "transaction without room", "backup confirmed at full memory",
		"resent by the follower", "resent by the proxy", "resent at full memory", "resent in a later window", "resent without a quorum",
	} {
		if seen[situation] == 0 {
			t.Errorf("no seed met the situation %q", situation)
		}
	}
}

var mixSteps = slices.Concat(
	slices.Repeat([]func(*mix){(*mix).request, (*mix).request, (*mix).retry, (*mix).settle}, 4),
	[]func(*mix){(*mix).pass, (*mix).pass, (*mix).edit, (*mix).override, (*mix).ban, (*mix).credit, (*mix).fault, (*mix).requestInDoubt, (*mix).settleRevoked, (*mix).paced, (*mix).rotate, (*mix).viewKeys, (*mix).callFunction},
	[]func(*mix){(*mix).bill, (*mix).bill, (*mix).bill, (*mix).correct, (*mix).export, (*mix).provide, (*mix).moveSwitch, (*mix).startJob, (*mix).endJob, (*mix).edge, (*mix).loseReplies, (*mix).proxy},
	[]func(*mix){(*mix).watchWindow, (*mix).confirmBackup},
)

const mixWindow = time.Minute

var (
	mixApp     = &User{Name: "app", May: MayLimit, Policies: []string{"api"}}
	mixRevoked = &User{Name: "app", May: MayLimit, Policies: []string{"other"}}
)

// work is one request of the application, and what it has been told.
type work struct {
	command    []string
	user, key  string
	hold       string
	cost       int
	ttl, idTTL time.Duration

	limit              int  // that admitted it, and under which it is committed
	atCommit           bool // it is charged when committed
	admitted, settled  bool
	paid               bool
	since, until, idOK time.Duration // of its admission; the end of its hold and of its ID
}

// mix holds the twin clusters and the application's own books. Times count from the start.
type mix struct {
	t    *testing.T
	rnd  *rand.Rand
	seen map[string]int
	log  []string

	clusters [2]*testnode.Cluster
	nodes    [2][2]*session // of each cluster: leader and follower
	lowDisk  atomic.Bool
	down     bool
	full     bool
	now      time.Duration

	limit     int
	atCommit  bool
	async     bool // the twin's policy
	regional  bool // likewise
	overrides map[string]mixOverride
	bans      map[string]time.Duration
	works     []*work
	named     int             // counts requests, for their IDs and holds
	charged   map[string]int  // by user, in the present window
	credits   map[string]int  // by user, left
	granted   map[string]bool // by ID
	doubtful  map[string]int  // units that degraded calls may have been charged
	ledger    mixLedger
	provider  mixProvider
	mirror    mixSwitch
	jobs      mixJobs
	proxied   mixProxy
	functions mixFunctions
}

type mixOverride struct {
	limit int
	until time.Duration
}

func newMix(t *testing.T, seed uint64, seen map[string]int) *mix {
	m := &mix{t: t, rnd: rand.New(rand.NewPCG(seed, 27)), seen: seen,
		overrides: map[string]mixOverride{}, bans: map[string]time.Duration{}, charged: map[string]int{}, doubtful: map[string]int{},
		credits: map[string]int{}, granted: map[string]bool{}, ledger: mixLedger{tickets: map[string]bool{}}}
	m.functions.versions = map[*User]string{}
	for i := range m.clusters {
		c := testnode.New(t, func(cfg *limiter.Config) { cfg.MaxMemory, cfg.DiskLow = 16<<20, m.lowDisk.Load })
		for j, l := range []*limiter.Limiter{c.Leader, c.Follower} {
			m.nodes[i][j] = &session{}
			m.nodes[i][j].use(NewServer(Config{Logger: quiet()}, l, newFakeAdmin()))
		}
		m.clusters[i] = c
		c.Remote.Store(true)
	}
	m.edit()
	if m.full = seed%4 == 3; m.full {
		for _, twin := range m.nodes {
			n := 0
			for size := 60_000; size > 0; size /= 10 {
				for twin[0].do("SET", strconv.Itoa(n), strings.Repeat("x", size))[0] == '+' {
					n++
				}
			}
		}
	}
	return m
}

func (m *mix) failf(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf("%s\n%s", strings.Join(m.log[max(0, len(m.log)-60):], "\n"), fmt.Sprintf(format, args...))
}

func oneOf[T any](m *mix, all ...T) T { return all[m.rnd.IntN(len(all))] }

// send sends a command to a node of one cluster, and returns the words of the reply.
func (m *mix) send(cluster, node int, u *User, command ...string) string {
	s := m.nodes[cluster][node]
	s.become(u)
	if m.proxied.on && command[0] != "WAITAOF" {
		return m.sendBatch(cluster, node, u, command)
	}
	_, reply := redcon.ReadNextRESP([]byte(s.do(command...)))
	return flatten(reply, true)
}

// do sends a command to both clusters, which must give the same reply.
func (m *mix) do(u *User, command ...string) []string {
	m.t.Helper()
	node := m.rnd.IntN(2)
	if node == 1 || m.regional {
		m.confirm() // a follower denies from committed state, and the leader must have its reports
	}
	plain, shadowed := m.send(0, node, u, command...), m.send(1, node, u, command...)
	m.log = append(m.log, fmt.Sprintf("%v, node %d: %s -> %s", m.now, node, strings.Join(command, " "), plain))
	if withoutEstimates(plain) != withoutEstimates(shadowed) {
		m.failf("in the twin the reply is %s", shadowed)
	}
	return strings.Fields(plain)
}

// withoutEstimates removes the waits of a degraded answer. They follow the node's own clock, which the pauses
// between resends move.
func withoutEstimates(reply string) string {
	if words := strings.Fields(reply); slices.Contains(words, "degraded") {
		return strings.Join(slices.Delete(words, 3, 5), " ")
	}
	return reply
}

// confirm waits for the twin's early answers to be committed.
func (m *mix) confirm() {
	for node := range 2 {
		if reply := m.send(1, node, mixApp, "WAITAOF", "1", "1", "0"); !strings.HasPrefix(reply, "1 ") {
			m.failf("WAITAOF replied %s", reply)
		}
	}
}

// charge enters units in the books: first of the allowance, then of credits, then past both.
func (m *mix) charge(w *work, units int) {
	user := w.user
	credits := min(m.credits[user], max(0, units-max(0, w.limit-m.charged[user])))
	m.credits[user] -= credits
	m.charged[user] += units - credits
	m.seen["paid with credits"] += credits
}

func (m *mix) fault() {
	state := oneOf(m, "no quorum", "low disk", "healthy", "healthy", "healthy", "healthy")
	m.confirm()
	m.log, m.down = append(m.log, state), state == "no quorum"
	m.lowDisk.Store(state == "low disk")
	for _, c := range m.clusters {
		c.Down.Store(m.down)
	}
	m.clusters[1].DownFor.Store(int64(time.Hour)) // the twin fails its calls at once, and no answer may differ
}

// rotate shifts a set to its previous window and announces that, as a library's script does. It
// must happen entirely or not at all, and change no answer to a check. Its loops give the set pages
// for a moment, whose writes are postponed.
func (m *mix) rotate() {
	const script = `local function each(command) for i = 1, 60 do redis.call(command, 'this', ('x'):rep(40) .. i) end end
		each('sadd') redis.call('sadd', 'this', ARGV[1]) each('srem')
		redis.call('rename', 'this', 'last') redis.call('publish', 'c', 'm') return 'done'`
	member := fmt.Sprint("m", len(m.log))
	done := m.do(auth.Anyone, "EVAL", script, "0", member)[0] == "done"
	if m.confirm(); m.down {
		return
	}
	if m.do(auth.Anyone, "EXISTS", "this")[0] != "0" || (m.do(auth.Anyone, "SISMEMBER", "last", member)[0] == "1") != done {
		m.failf("the script ran in part")
	}
	if done && m.do(auth.Anyone, "SCARD", "last")[0] != "1" {
		m.failf("the script's loops left members")
	}
	if slices.Contains(m.do(auth.Anyone, "ZUNION", "2", "this", "last"), member) != done {
		m.failf("ZUNION disagrees with the script")
	}
}

func (m *mix) pass() {
	d := oneOf[time.Duration](m, 1, 2, 5, 10, 35) * time.Second
	if (m.now+d)/mixWindow != m.now/mixWindow {
		clear(m.charged)
		for user := range m.doubtful { // those may have been paid with credits, which stay spent
			m.doubtful[user] = min(m.doubtful[user], m.credits[user])
		}
	}
	m.now += d
	for _, c := range m.clusters {
		c.Advance(d)
	}
	time.Sleep(d)
}

func (m *mix) newWork() *work {
	m.named++
	n := m.named
	w := &work{user: oneOf(m, "ann", "bob"), key: fmt.Sprint("k", m.rnd.IntN(6)), cost: 1 + m.rnd.IntN(2)}
	w.command = []string{"RL.CHECK", "api", "user=" + w.user, "key=" + w.key, "email=" + oneOf(m, "a@example.com", "not-an-email"),
		"tokens=" + oneOf(m, "1", "many"), "COST", strconv.Itoa(w.cost)}
	if w.idTTL = oneOf[time.Duration](m, 0, 20, 300) * time.Second; w.idTTL > 0 {
		w.command = append(w.command, "ID", fmt.Sprint("id", n), "IDTTL", fmt.Sprint(w.idTTL.Milliseconds(), "ms"))
	}
	if m.atCommit || m.rnd.IntN(2) == 0 {
		w.hold, w.ttl = fmt.Sprint("hold", n), oneOf[time.Duration](m, 3, 30)*time.Second
		w.command = append(w.command, "HOLD", w.hold, fmt.Sprint(w.ttl.Milliseconds(), "ms"))
	}
	m.works = append(m.works, w)
	return w
}

func (m *mix) recentWork() *work {
	if len(m.works) == 0 {
		return m.newWork()
	}
	return m.works[len(m.works)-1-m.rnd.IntN(min(len(m.works), oneOf(m, 3, 3, 30)))]
}

func (m *mix) request() { m.check(m.newWork()) }
func (m *mix) retry()   { m.check(m.recentWork()) }

func (m *mix) live(w *work) bool { return w.admitted && w.hold != "" && !w.settled && m.now < w.until }

// check sends a request and enters the answer in the books. It returns the reason or error code.
func (m *mix) check(w *work) string {
	reply := m.do(mixApp, w.command...)
	if reply[0] != "0" && reply[0] != "1" {
		if reply[0] == "OOM" && !m.lowDisk.Load() {
			m.failf("data keys have used up the memory of policy checks")
		}
		m.seen[map[string]string{"OOM": "low disk"}[reply[0]]]++
		return reply[0]
	}
	allowed, reason, banned := reply[0] == "1", reply[7], m.now < m.bans[w.key]
	switch {
	case !allowed && banned:
		m.seen[map[bool]string{false: "banned", true: "banned without a quorum"}[m.down]]++
	case !allowed:
		m.seen["denied"]++
	case reason != "degraded" && (m.live(w) || w.paid && m.now < w.idOK):
		m.seen["replayed"]++
	case banned:
		m.failf("a banned key was admitted")
	case reason == "degraded":
		m.seen["degraded"]++
	default:
		m.admit(w)
	}
	return reason
}

// admit enters new work in the books.
func (m *mix) admit(w *work) {
	if w.admitted && w.hold != "" && !w.paid {
		m.seen["retried after its hold ended"]++
	}
	w.admitted, w.settled, w.paid, w.atCommit = true, false, w.hold == "", m.atCommit && w.hold != ""
	w.since, w.until, w.idOK = m.now, m.now+w.ttl, m.now+w.idTTL
	charged := w.cost
	w.limit = m.limitOf(w.user)
	if w.atCommit {
		charged = 0
	}
	if left := m.left(w.user); left < charged {
		m.failf("%s has been admitted %d units more than were left", w.user, charged-left)
	}
	m.charge(w, charged)
	m.seen[map[bool]string{false: "admitted", true: "admitted at full memory"}[m.full]]++
}

// requestInDoubt loses the outcome of an entry. The application retries at once if it may.
func (m *mix) requestInDoubt() {
	if m.async || m.regional { // the twin would answer before it lost the outcome
		return
	}
	w := m.newWork()
	for _, c := range m.clusters {
		c.InDoubt.Store(true)
	}
	outcome := m.check(w)
	lost := !m.clusters[0].InDoubt.Swap(false)
	m.clusters[1].InDoubt.Store(false)
	synctest.Wait()
	reports := m.send(1, 0, mixApp, "WAITAOF", "1", "1", "0") + ", " + m.send(1, 1, mixApp, "WAITAOF", "1", "1", "0")
	if outcome == "INDOUBT" && !strings.Contains(reports, "0 0") {
		m.failf("after a write in doubt, WAITAOF replied %s", reports)
	}
	switch {
	case !lost:
		return
	case outcome != "INDOUBT" && outcome != "degraded":
		m.seen["resent by the follower"]++
		return
	case outcome == "INDOUBT" && (w.hold != "" || w.idTTL > 0):
		m.check(w)
	default:
		m.works = m.works[:len(m.works)-1]
		if !m.atCommit || w.hold == "" {
			m.doubtful[w.user] += w.cost
		}
	}
	m.seen["in doubt"]++
}

func (m *mix) settle() {
	w := m.recentWork()
	if w.hold == "" {
		return
	}
	live := m.live(w)
	switch action := oneOf(m, "RL.COMMIT", "RL.COMMIT", "RL.CANCEL", "RL.RENEW"); action {
	case "RL.RENEW":
		if m.do(mixApp, action, w.hold, "20s")[0] == "1" {
			w.until = m.now + 20*time.Second
		}
	case "RL.CANCEL":
		args := oneOf(m, []string{action, w.hold}, []string{action, w.hold, "ABANDON"})
		w.settled = m.do(mixApp, args...)[0] == "1" || w.settled
	default:
		cost := 1 + m.rnd.IntN(3)
		if live && w.atCommit && m.do(mixApp, action, w.hold, "tokens=1")[0] == "1" {
			m.failf("a commit was accepted that reports only a cost which no enforced rule has")
		}
		if m.do(mixApp, action, w.hold, "COST", strconv.Itoa(cost), "OUTCOME", oneOf(m, "ok", "fail"))[0] != "1" {
			return
		}
		if w.settled || !w.admitted {
			m.failf("a hold was committed that was settled or never granted")
		}
		w.settled, w.paid = true, true
		if w.atCommit {
			m.charge(w, cost)
		}
		if !live {
			m.seen["late commit"]++
		}
	}
}

func (m *mix) settleRevoked() {
	if w := m.recentWork(); m.live(w) && !m.down {
		if m.do(mixRevoked, oneOf(m, []string{"RL.COMMIT", w.hold}, []string{"RL.RENEW", w.hold, "1h"})...)[0] != "NOPERM" {
			m.failf("a user settled a hold of a policy that they may no longer use")
		}
		m.seen["revoked"]++
	}
}

func (m *mix) limitOf(user string) int {
	if o := m.overrides[user]; m.now < o.until {
		return o.limit
	}
	return m.limit
}

// left is the allowance of this window and the credits, less the work that is under way.
func (m *mix) left(user string) int {
	left := max(0, m.limitOf(user)-m.charged[user]) + m.credits[user]
	for _, w := range m.works {
		if w.user == user && w.atCommit && m.live(w) {
			left -= w.cost
			m.seen["held across a window"] += int(m.now/mixWindow - w.since/mixWindow)
		}
	}
	return left
}

// checkBooks compares the application's books with what limitd says is left.
func (m *mix) checkBooks() {
	if m.down {
		return
	}
	for _, user := range []string{"ann", "bob"} {
		reply := m.send(0, 0, mixApp, "RL.CHECK", "api", "user="+user, "key=auditor", "PEEK")
		var allowed, limit, left int
		if _, err := fmt.Sscan(reply, &allowed, &limit, &left); err != nil {
			m.failf("a peek got %s", reply)
		}
		want := m.left(user)
		if left > max(0, want) || left < want-m.doubtful[user] {
			m.failf("%s has %d units left, but should have %d, and %d are in doubt", user, left, want, m.doubtful[user])
		}
	}
}
