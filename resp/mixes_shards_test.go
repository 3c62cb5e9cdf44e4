package resp

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/internal/auth"
	"limitd/internal/base/shards"
	"limitd/internal/proxy/link"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

// shardPair is two shards without Raft. Shards refuse most of what TestMixesOfFeatures does, so they have a mix of their own.
type shardPair struct {
	t  *testing.T
	at [2]*scripted
	m  shards.Map
}

func newShardPair(t *testing.T, follower, async bool) *shardPair {
	p := &shardPair{t: t, m: shards.Map{ID: "map", Version: 1, Step: shards.Planned, Shards: []shards.Shard{{Addr: "a", Slots: shards.All}, {Addr: "b"}}}}
	for i := range p.at {
		p.at[i] = newScripted(t, follower).durable(async)
		p.at[i].front = new(proxyRecord).noteFront("proxy:7000")
	}
	return p
}

func (p *shardPair) want(shard int, prefix string, command ...string) {
	p.t.Helper()
	if got := p.at[shard].do(command...); !strings.HasPrefix(got, prefix) {
		p.t.Fatalf("shard %d, %.80q: got %.200q, want %q", shard, command, got, prefix)
	}
}

// mapFor encodes the map. Both test clusters have the zero ID, so each gets another name for the other.
func (p *shardPair) mapFor(shard int) string {
	p.m.Shards[shard].Cluster = strings.Repeat("0", 32) + "/0"
	p.m.Shards[1-shard].Cluster = "other"
	text, _ := json.Marshal(p.m)
	return string(text)
}

func (p *shardPair) set(m shards.Map) {
	p.m = m
	for i := range p.at {
		p.want(i, "+OK", "RL.SHARD", "SET", "-1", p.mapFor(i))
	}
}

// finish takes a split from the step Moving to its end.
func (p *shardPair) finish() {
	for cursor, more := uint64(0), true; more; more = cursor != 0 {
		page, err := p.at[0].cluster.Follower.ExportShard(p.m.Version, cursor)
		if err != nil {
			p.t.Fatal(err)
		}
		cursor = page.Cursor
		for _, load := range page.Loads {
			command := []string{"RL.SHARD", "LOAD", fmt.Sprint(p.m.Version - 1)}
			for part := range slices.Chunk(load, 16<<10) {
				command = append(command, string(part))
			}
			p.want(1, "-ERR another command", command...)
			command[2] = fmt.Sprint(p.m.Version)
			p.want(1, "+OK", command...)
		}
	}
	next := p.m.Next()
	next.Step = shards.Serving
	p.set(next)
	for cursor, more := "0", true; more; more = cursor != "0" && !p.t.Failed() {
		cursor = strings.Trim(p.at[0].do("RL.SHARD", "TRIM", cursor), ":\r\n")
	}
}

const countingLibrary = "#!lua name=lib\nredis.register_function('count', function(k) return redis.call('incr', k[1]) end)"

func randomKeyedCommand(rnd *rand.Rand, tag string) []string {
	id, n := tag+fmt.Sprint(rnd.IntN(3)), fmt.Sprint(rnd.IntN(2000))
	all := [][]string{
		{"CL.THROTTLE", tag + "cell", "2", "1", "60"},
		{"RL.TAKE", tag + "window", "fixed:3/1m"},
		{"RL.TAKE", tag + "log", "log:5/1h", "ID", id},
		{"RL.REFUND", tag + "log", "log:5/1h", "1", "ID", id},
		{"RL.TAKEALL", "2", tag + "a", "4/1h", tag + "b", "sliding:3/1m"},
		{"FCALL", "count", "1", tag + "n"},
		{"EVAL", "return redis.pcall('incr', ARGV[1])", "0", tag + "n"},
		{"PEXPIRE", tag + "n", "90000"},
		{"PTTL", tag + "n"},
		{"EVAL", "for i = 1, ARGV[1] do redis.call('zadd', KEYS[1], i, i) end", "1", tag + "z", n},
		{"ZRANGE", tag + "z", "0", "-1"},
		{"EVAL", "redis.call('set', KEYS[1], ARGV[1]:rep(15000))", "1", tag + "big", n},
		{"GET", tag + "big"},
	}
	return all[rnd.IntN(len(all))]
}

// Across a split, the owner of a key answers as an unsharded cluster does, and the other shard never does.
func TestMixesAcrossASplit(t *testing.T) {
	app := &User{Name: "app", May: MayLimit | MayData | MayScript, Keys: []string{"{*"}}
	for seed := range testenv.Size[uint64](4, 8) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		p, control := newShardPair(t, seed&1 != 0, seed&2 != 0), newScripted(t, false)
		all := []*scripted{control, p.at[0], p.at[1]}
		control.do("FUNCTION", "LOAD", countingLibrary)
		p.want(0, "$3", "FUNCTION", "LOAD", countingLibrary)
		for _, step := range []func(){func() { p.set(p.m) }, func() { p.set(p.m.HandOver()) }, p.finish} {
			step()
			for range 150 {
				tag, wait := fmt.Sprintf("{%d}", rnd.IntN(6)), time.Duration(rnd.IntN(2000))*time.Millisecond
				for _, s := range all {
					s.commit()
					s.cluster.Advance(wait)
					s.become(app)
				}
				p.call(control, shards.Slot([]byte(tag)), randomKeyedCommand(rnd, tag), rnd.IntN(10) == 0)
				for _, s := range all {
					s.become(auth.Anyone)
				}
			}
		}
	}
}

func (p *shardPair) call(control *scripted, slot int, command []string, otherIsDown bool) {
	owner := p.m.Owner(slot)
	if p.m.Arriving(1-owner) && (slot >= shards.Slots/2 || hidesKey(command)) {
		p.want(1, "-BUSY", command...)
	} else {
		p.want(1-owner, fmt.Sprintf("-MOVED %d proxy:%d\r", slot, 7000+owner), command...)
	}
	p.wantOfStandIn(owner, fmt.Sprintf("-MOVED %d proxy:%d\r", slot, 7000+owner), command)
	p.wantOfStandIn(1-owner, "-BUSY no leader", command)
	other := p.at[1-owner]
	other.commit()
	other.cluster.Down.Store(otherIsDown)
	defer other.cluster.Down.Store(false)
	if p.m.Arriving(owner) {
		p.want(owner, "-BUSY", command...)
	} else {
		p.want(owner, control.do(command...), command...)
	}
}

// hidesKey reports whether only running a command would reveal its key.
func hidesKey(command []string) bool { return command[0] == "EVAL" && command[2] == "0" }

// standIn has a shard run commands that have arrived on the port of the other.
func (p *shardPair) standIn(shard int, flags link.Flags, commands []byte) link.Reply {
	q := link.Request{Flags: link.StandIn | flags, Number: uint64(1 - shard), Commands: commands}
	out, _ := p.at[shard].feed(q.Append(nil))
	return readBatchReply(p.t, out)
}

// wantOfStandIn sends a command twice, because a repeat takes a shorter path.
func (p *shardPair) wantOfStandIn(shard int, want string, command []string) {
	p.t.Helper()
	if hidesKey(command) {
		want = "-BUSY no leader"
	}
	got := p.standIn(shard, link.Last, slices.Repeat(commandBytes(command...), 2)).Replies
	if strings.Count(string(got), want) != 2 {
		p.t.Fatalf("shard %d stands in for %.80q: got %q, want %q", shard, command, got, want)
	}
}

func TestStandInChangesNothing(t *testing.T) {
	p := newShardPair(t, false, false)
	p.set(p.m.HandOver())
	p.at[0].mode = Cluster
	p.at[0].run("SET b 1 -> OK")
	for _, line := range []string{"FLUSHALL", "DBSIZE", "RL.SHARD DISABLE", "CLIENT KILL ID 1", "SUBSCRIBE x", "RL.TAKE a 1/1m WAIT 1s"} {
		p.wantOfStandIn(0, "-BUSY no leader", strings.Fields(line))
	}
	if got := p.standIn(0, 0, commandBytes("INCR", "a")); got.Outcome != link.Undecided {
		t.Errorf("before the last copy: %+v", got)
	}
	p.wantOfStandIn(0, "proxy:7001@7001 myself,master", []string{"CLUSTER", "NODES"})

	p.at[0].run("MULTI -> OK ; INCR b -> QUEUED")
	p.wantOfStandIn(0, "-MOVED", []string{"INCR", "b"})
	p.at[0].run("EXEC -> EXECABORT * ; MULTI -> OK ; INCR b -> QUEUED")
	p.standIn(0, link.Last, commandBytes("EXEC"))
	p.at[0].run("GET b -> 1")
}

// The key "a" moves, and "b" and "c" stay.
func TestRulesOfShards(t *testing.T) {
	p := newShardPair(t, true, false)
	p.at[0].run("SELECT 1 -> OK ; SET k 1 -> OK ; SELECT 0 -> OK")
	p.want(0, "-ERR the cluster has keys in database 1", "RL.SHARD", "SET", "0", p.mapFor(0))
	p.at[0].run("FLUSHALL -> OK ; RL.RESERVE h 1m 1 k 5/1m -> 1 *")
	p.want(0, "-ERR the cluster has holds", "RL.SHARD", "SET", "0", p.mapFor(0))
	p.at[0].run("FLUSHALL -> OK ; SET a 1 -> OK")
	p.set(p.m)
	p.want(0, "-ERR another command", "RL.SHARD", "SET", "0", p.mapFor(0))
	p.at[0].run(`MGET b c -> CROSSSLOT * ; MULTI -> OK ; INCR b -> QUEUED ; INCR c -> QUEUED ; EXEC -> CROSSSLOT *
EVAL "redis.call('incr','b') redis.pcall('incr','c') return 1" 1 b -> CROSSSLOT * ; EXISTS b -> 0
RL.RESERVE h 1m 1 b 5/1m -> ERR a sharded * ; RL.CHECK p -> ERR a sharded * ; RL.POLICY SET [policy] -> ERR a sharded * ; PUBLISH b x -> ERR a sharded *
COPY b {b}2 DB 1 -> ERR a sharded * ; SELECT 1 -> OK ; INCR b -> ERR a sharded * ; SELECT 0 -> OK ; RL.SHARD DISABLE -> *cannot be merged
as keys
RL.SHARD EXPORT 1 0 -> NOPERM * ; RL.SHARD TRIM 0 -> NOPERM *
as default`)
	p.set(p.m.HandOver())
	p.at[0].run("FLUSHALL -> BUSY * ; RL.SHARD TRIM 0 -> 0 ; WATCH a -> MOVED 15495 proxy:7001")
	for i := range p.at {
		p.want(i, ":0", "EXISTS", limiter.ProbeKey)
	}
	p.finish()
	p.want(1, "$1\r\n1", "GET", "a")
	p.at[0].front = nil
	p.at[0].run("DBSIZE -> 0 ; INCR b -> *proxy --cluster* ; DEL b -> 0 ; GET a -> ERR the key belongs to shard 1*")
}

func TestLargeRecordsMoveIntoFullMemory(t *testing.T) {
	testenv.Large(t)
	p := newShardPair(t, false, false)
	p.at[1].cluster = testnode.New(t, func(cfg *limiter.Config) { cfg.MaxMemory = 1 })
	p.at[1].durable(false)
	p.set(p.m)
	const limit = "log:100000/1d"
	for i := range 9000 {
		for _, s := range p.at {
			s.cluster.Advance(time.Second)
		}
		p.want(0, "*", "RL.TAKE", "a", limit)
		p.want(0, "+OK", "SET", fmt.Sprint("{a}", i), strings.Repeat("x", 200))
	}
	before := p.at[0].do("RL.PEEK", "a", limit)
	p.set(p.m.HandOver())
	p.finish()
	p.want(1, before, "RL.PEEK", "a", limit)
	p.want(1, ":9001\r", "DBSIZE")
	p.want(0, ":0", "DBSIZE")
}
