package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/internal/base/switches"
	"limitd/internal/proxy/mirror/board"
	"limitd/internal/store/script"
	"limitd/internal/testutil/testenv"
)

const count = "return(redis.call('INCR','n'))"

var (
	countSHA   = script.SHA([]byte(count))
	countBySHA = "EVALSHA " + countSHA + " 0"
)

func TestOnlyWhatRanIsMirrored(t *testing.T) {
	for _, first := range []switches.Store{switches.Redis, switches.Limitd} {
		t.Run(string(first), func(t *testing.T) {
			r := newRig(t)
			r.switchTo(first)
			r.connect(r.stores[first.Other()]).do("SCRIPT LOAD "+count, "$40")
			c := r.connect(r.addr)
			c.do(countBySHA+"; EVAL "+count+" 0", "-NOSCRIPT; :1")
			c.do("MULTI; INCR n; DISCARD", "+OK; +QUEUED; +OK")
			c.do("MULTI; INCR n; INCR; EXEC", "+OK; +QUEUED; -ERR; -EXECABORT")
			c.do("MULTI; INCR n; BLPOP l 0; EXEC", "+OK; +QUEUED; -ERR limitd proxy --mirror does not support BLPOP; -EXECABORT")
			c.do("MULTI; SELECT 1; EXEC; SUBSCRIBE c; CLIENT REPLY OFF", "+OK; -ERR limitd; -EXECABORT; -ERR limitd; -ERR limitd")
			c.do("WATCH n; INCR n; MULTI; INCR n; EXEC", "+OK; :2; +OK; +QUEUED; *-1")
			c.do("WATCH n; MULTI; INCR n; MULTI", "+OK; +OK; +QUEUED; -ERR")
			c.do("EXEC", "*1 :3")
			c.do("EVAL redis.call('INCR','n')return{err='DENIED'} 0", "-DENIED")
			r.inBoth("GET n", "$1 4")
		})
	}
}

func TestScriptsInTransactions(t *testing.T) {
	r := newRig(t)
	r.connect(r.stores[switches.Limitd]).do("SCRIPT LOAD "+count, "$40")
	r.connect(r.addr).do("MULTI; INCR other; "+countBySHA+"; EXEC", "+OK; +QUEUED; +QUEUED; *2 :1 -NOSCRIPT")
	r.inBoth("GET n; GET other", "$-1; $1 1")
}

func TestLoginFollowsSwitches(t *testing.T) {
	r := newRig(t)
	c := r.connect(r.addr)
	c.do("HELLO 3 SETNAME app; SELECT 2; SELECT 99", "%; +OK; -ERR")
	for i, store := range []switches.Store{switches.Redis, switches.Limitd, switches.Redis} {
		r.switchTo(store)
		r.connect(r.stores[store]).do("SELECT 2; SET who "+string(store), "+OK; +OK")
		c.do("INCR n; GET none; CLIENT GETNAME; STRLEN who", fmt.Sprintf(":%d; _; $3 app; :%d", i+1, len(store)))
	}
	c.do("RESET; INCR n", "+RESET; :1")
	r.inBoth("GET n; SELECT 2; GET n", "$1 1; +OK; $1 3")
}

func TestOrderAcrossConnections(t *testing.T) {
	r := newRig(t)
	a, b := r.connect(r.addr), r.connect(r.addr)
	for range 200 {
		a.do("INCR n", ":1")
		b.do("DEL n", ":1")
	}
	if got := r.rows()["DEL"].Total; got.Limitd.Numbers[0] != 200 {
		t.Errorf("limitd got a DEL before its INCR: %+v", got)
	}
}

func TestReloadScripts(t *testing.T) {
	r := newRig(t)
	r.connect(r.stores[switches.Redis]).do("SCRIPT LOAD "+count, "$40")
	c := r.connect(r.addr)
	c.do(countBySHA, ":1")
	r.rows()
	c.do(countBySHA, ":2") // not unasked
	if got := r.m.scripts.unknown(switches.Redis); !slices.Equal(got, []string{countSHA}) {
		t.Fatalf("unknown scripts: %v", got)
	}
	reload := func() {
		r.must(r.board.Reload(t.Context()))
		orders, err := r.board.Orders(t.Context())
		r.must(err)
		r.eventually("the request arrives", func() bool {
			r.m.scripts.mu.Lock()
			defer r.m.scripts.mu.Unlock()
			return r.m.scripts.reload == orders.Reload
		})
	}
	reload()
	c.do("PING; "+countBySHA, "+PONG; :3") // not in a pipeline
	c.do(countBySHA, "-NOSCRIPT")
	reload()
	c.do(countBySHA, ":4") // not twice in a row
	c.do("SCRIPT LOAD "+count, "$40")
	r.inBoth("DEL n", ":")

	// A store that loses the script gets it again.
	r.connect(r.stores[switches.Limitd]).do("SCRIPT FLUSH", "+OK")
	c.do(countBySHA, ":1")
	r.switchTo(switches.Limitd)
	c.do(countBySHA, ":1")
}

func TestFullQueue(t *testing.T) {
	testenv.Large(t)
	r := newRig(t)
	c := r.connect(r.addr)
	r.node.Disk.Lock()
	resume := sync.OnceFunc(r.node.Disk.Unlock)
	defer resume()
	const calls = 700
	for i := range calls {
		c.do("MULTI; INCR n; SET pad "+strings.Repeat("x", 60_000)+"; DECR n; INCR calls; EXEC", fmt.Sprintf("+OK; +Q; +Q; +Q; +Q; *4 :1 +OK :0 :%d", i+1))
	}
	resume()
	got := r.rows()["MULTI INCR SET DECR"].Total
	if got.Calls != calls || got.Drops < calls-maxQueuedBytes/60_000 {
		t.Errorf("the queue is not bounded: %+v", got)
	}
	r.inBoth("INCRBY n 0", ":0")
}

func TestPause(t *testing.T) {
	r := newRig(t)
	confirmed := func() bool { return r.m.control.report(time.Now()).Paused == 1 }
	c := r.connect(r.addr)
	c.do("WATCH n", "+OK")
	r.m.gate.hold(1, patience)
	if confirmed() {
		t.Error("confirmed with an open WATCH")
	}
	r.node.Disk.Lock()
	c.do("MULTI; INCR n; EXEC; INCR n", "+OK; +QUEUED; *1 :1")
	if confirmed() {
		t.Error("confirmed with a queued call")
	}
	r.node.Disk.Unlock()
	r.eventually("the pause is confirmed", confirmed)
	r.connect(r.stores[switches.Limitd]).do("INCRBY n 10", ":11")

	// The command dies after its write to limitd.
	r.record.Store(&switches.Switch{Number: 1, Limitd: true})
	c.expect(":12")
	r.eventually("Redis has the switch", func() bool {
		orders, _ := r.board.Orders(t.Context())
		return orders.Limitd
	})
}

func TestSwitchDuringWatch(t *testing.T) {
	r := newRig(t)
	r.switchTo(switches.Limitd)
	c := r.connect(r.addr)
	c.do("WATCH n", "+OK")
	r.switchTo(switches.Redis)
	c.do("INCR n", "-ERR the mirror has switched; EOF")
	r.inBoth("EXISTS n", ":0")
}

func TestClosedConnections(t *testing.T) {
	r := newRig(t)
	before, after := r.connect(r.addr), r.connect(r.addr)
	before.do("PING", "+PONG")
	r.connect(r.stores[switches.Redis]).do("CLIENT KILL TYPE normal", ":")
	before.expect("EOF")
	after.do("PING", "+PONG")
	r.switchTo(switches.Limitd)
	r.connect(r.stores[switches.Redis]).do("CLIENT KILL TYPE normal", ":")
	after.do("INCR n; QUIT", ":1; +OK; EOF")
}

func TestOneSidedErrors(t *testing.T) {
	r := newRig(t)
	r.connect(r.stores[switches.Redis]).do("ACL SETUSER ann on >secret ~* +@all", "+OK")
	r.connect(r.addr).do("MULTI; PFADD private a; EXEC; AUTH ann secret; INCR n", "+OK; +QUEUED; *1; +OK; :1")
	for name, want := range map[string]string{"MULTI PFADD": "limitd: ERR unknown command", "INCR": "limitd: WRONGPASS"} {
		row := r.rows()[name]
		if !strings.HasPrefix(row.Error, want) || strings.Contains(row.Error, "private") || !row.Lasting {
			t.Errorf("%s: %+v", name, row)
		}
	}
	for i, want := range []int64{1, 0} {
		rows, _ := r.m.stats.report(time.Now().Add(time.Duration(i+1) * period))
		if got := rows["INCR"]; got.Recent.Errors != want || got.Total.Errors != 1 {
			t.Errorf("after %d periods: %+v", i+1, got)
		}
	}
}

func TestStop(t *testing.T) {
	r := newRig(t)
	r.connect(r.addr).do(strings.Repeat("INCR n; ", 2999)+"INCR n", strings.Repeat(":; ", 2999)+":3000")
	r.stop()
	r.connect(r.stores[switches.Limitd]).do("GET n", "$4 3000")
	r.connect(r.stores[switches.Redis]).do("KEYS *", "*1 $1 n")
}

func TestSentinelIsRefused(t *testing.T) {
	r := newRig(t)
	r.connect(r.stores[switches.Redis]).do("SUBSCRIBE __sentinel__:hello", "*3")
	if _, err := New(t.Context(), r.m.cfg); !errors.Is(err, board.ErrUnsupported) {
		t.Error(err)
	}
}

func TestLimitdRejectsLateCopies(t *testing.T) {
	r := newRig(t)
	c, id := r.connect(r.stores[switches.Limitd]), switches.ID("redis")
	copies := func(fence, want string) {
		t.Helper()
		c.do("MULTI; RL.MIRROR FENCE "+id+" "+fence+"; INCR n; EXEC", "+OK; +QUEUED; +QUEUED; "+want)
	}
	copies("0 redis", "*2 +OK :1")
	c.do("RL.MIRROR SET "+id+" 5 limitd; RL.MIRROR PAUSE "+id+" 5; RL.MIRROR PAUSE "+id+" 6", "-ERR the pause; +OK; -ERR another")
	copies("0 redis", "*-1")
	copies("5 paused", "*2 +OK :2")
	r.node.Advance(switches.Accepting)
	copies("5 paused", "*-1")
	c.do("RL.MIRROR SET "+id+" 5 limitd; RL.MIRROR PAUSE "+id+" 6; RL.MIRROR SET "+id+" 6 limitd", "-ERR the pause; +OK; +OK")
	c.do("GET n; FLUSHALL; RL.MIRROR PAUSE "+id+" 7; RL.MIRROR SET "+id+" 5 redis", "$1 2; +OK; -ERR limitd answers; -ERR")
	copies("6 paused", "*-1")
	copies("0 redis", "*-1")
	copies("7 redis", "*2") // the way back was recorded only in Redis
	c.do("RL.MIRROR PAUSE "+switches.ID("another")+" 1", "+OK")
}

func TestCounterGetsItsTTLInTheSecondStore(t *testing.T) {
	for _, first := range []switches.Store{switches.Redis, switches.Limitd} {
		t.Run(string(first), func(t *testing.T) {
			r := newRig(t)
			r.switchTo(first)
			r.connect(r.stores[first]).do("SET a 5 EX 7999; SET b 5 EX 7999; HSET h n 5; EXPIRE h 7999; SET permanent 5", "+OK; +OK; :1; :1; +OK")
			r.connect(r.addr).do("INCR a; MULTI; DECRBY b 2; TTL b; EXEC; HINCRBY h n 3; INCR permanent", ":6; +OK; +Q; +Q; *2 :3; :8; :6")
			r.inBoth("TTL a; TTL b; TTL h; TTL permanent", ":79; :79; :79; :-1")
		})
	}
}

func TestCounterExpiresBetweenTheStores(t *testing.T) {
	r := newRig(t)
	direct := r.connect(r.stores[switches.Redis])
	direct.do("SET n 5", "+OK")
	r.node.Disk.Lock()
	r.connect(r.addr).do("INCR n", ":6")
	direct.do("PEXPIRE n 0", ":1")
	r.node.Disk.Unlock()
	r.inBoth("EXISTS n", ":0")
}

func TestOnlyCommonCommandsAreOffered(t *testing.T) {
	r := newRig(t)
	c := r.connect(r.addr)
	for _, store := range []switches.Store{switches.Redis, switches.Limitd} {
		r.switchTo(store)
		c.do("COMMAND INFO RL.TAKE pfadd GET; COMMAND DOCS rl.take pfadd; COMMAND GETKEYS GET k", "*3 $-1 $-1 *10 $3 get; *0; *1 $1 k")
		c.do("COMMAND", fmt.Sprint("*", len(*r.m.offer.names.Load()), " "))
	}
}

func TestLibraryNameFollowsASwitch(t *testing.T) {
	r := newRig(t)
	c := r.connect(r.addr)
	c.do("CLIENT SETINFO LIB-NAME predis", "")
	r.switchTo(switches.Limitd)
	c.send("CLIENT INFO")
	info, err := readReply(c.in)
	r.must(err)
	if !strings.Contains(string(info.raw), "lib-name=predis") {
		t.Errorf("%s", info.raw)
	}
}
