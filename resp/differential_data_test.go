package resp

import (
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/internal/store/data"
	"limitd/internal/testutil/luagen"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
)

var dataSeeds = flag.Uint64("seeds", testenv.Size[uint64](1, 4), "random sequences of each kind to compare with redis-server")

// twins are a redis-server and a limitd follower that get the same commands.
type twins struct {
	t           *testing.T
	redis, ours string
	cluster     *testnode.Cluster
}

func newTwins(t *testing.T, redis string) *twins {
	cluster := testnode.New(t, nil)
	_, ours := listen(t, Config{}, cluster.Follower)
	return &twins{t, redis, ours, cluster}
}

// luaError matches the errors that Lua itself raises, whose wording is the interpreter's.
var luaError = regexp.MustCompile(`(?s)^-ERR (Error compiling script|(user_script:\d+: )?(attempt|bad argument|cannot|invalid|malformed|unfinished|unbalanced|missing|Expected|Attempt|'for')).*`)

// namedCommand matches what limitd adds to Redis's error for an unknown command.
var namedCommand = regexp.MustCompile(`: limitd does not support '\w+' in scripts`)

// unordered matches the commands whose replies have no defined order.
var unordered = regexp.MustCompile(`^(SMEMBERS|SPOP|SRANDMEMBER|SSCAN|SINTER|SUNION|SDIFF|KEYS)$`)

func sortMembers(reply string) string {
	return strings.Join(slices.Sorted(strings.SplitSeq(reply, "\r\n")), "\r\n")
}

// compare sends the commands on one connection, and reports the first few that differ.
func (w *twins) compare(commands [][]string) {
	w.t.Helper()
	var in []byte
	for _, c := range commands {
		in = append(append(in, commandBytes(c...)...), "ECHO NEXT\r\n"...)
	}
	replies := func(addr string) []string {
		c := dial(w.t, addr)
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Minute))
		c.Write(append(in, "QUIT\r\n"...))
		out, _ := io.ReadAll(c)
		return strings.Split(string(out), "$4\r\nNEXT\r\n")
	}
	want, got := replies(w.redis), replies(w.ours)
	if len(want) != len(commands)+1 || len(got) != len(want) {
		w.t.Fatalf("%d commands, %d replies from redis, %d from limitd", len(commands), len(want)-1, len(got)-1)
	}
	failures := 0
	for i, c := range commands {
		got[i] = namedCommand.ReplaceAllString(got[i], "")
		if slices.ContainsFunc(c, unordered.MatchString) {
			want[i], got[i] = sortMembers(want[i]), sortMembers(got[i])
		}
		if c[0] == "HELLO" || want[i] == got[i] || luaError.MatchString(want[i]) && luaError.MatchString(got[i]) {
			continue
		}
		w.t.Errorf("command %d: %.600q\n redis: %.300q\nlimitd: %.300q", i, c, want[i], got[i])
		if failures++; failures == 12 {
			w.t.FailNow()
		}
	}
}

// Times are absolute and far away, because only Redis's clock runs. {x} is a kind of argument,
// and [x] is optional.
var dataTemplates = strings.Split(`GET {s}; MGET {s} {any}; STRLEN {s}; SET {s} {value} [{set}] [{set}] [{expiry}]; SETNX {s} {value}
MSET {s} {value} [{s}] [{value}]; GETSET {s} {value}; GETDEL {s}; GETEX {s} [{expiry}] [PERSIST]; SETEX {s} 0 a; PSETEX {s} x a
INCR {s}; DECR {s}; INCRBY {s} {int}; DECRBY {s} {int}; INCRBYFLOAT {s} {float}
EXPIREAT {any} {second} [{if}] [{if}]; PEXPIREAT {any} {second}499 [{if}]; EXPIRE {any} {past} [{if}]; PEXPIRE {any} {past} NX
EXPIRETIME {any}; PEXPIRETIME {any}; PERSIST {any}; DEL {any}; EXISTS {any} {any}; TYPE {any}; KEYS {any}*
HSET {h} {member} {value} [{member}] [{value}]; HMSET {h} {member} {value}; HSETNX {h} {member} {value}; HGET {h} {member}
HMGET {h} {member} {member}; HEXISTS {h} {member}; HSTRLEN {h} {member}; HLEN {h}; HGETALL {h}; HKEYS {h}; HVALS {h}; HDEL {h} {member} [{member}]
HINCRBY {h} {member} {int}; HINCRBYFLOAT {h} {member} {float}
ZADD {z} [{add}] [{add}] {float} {member}; ZADD {z} [{add}] {float} {member} {float} {member} {float} {member}; ZINCRBY {z} {float} {member}
ZCARD {z}; ZCOUNT {z} {bound} {bound}; ZSCORE {z} {member}; ZMSCORE {z} {member} {member}; ZRANK {z} {member}; ZREVRANK {z} {member}
ZRANGE {z} {int} {int} [REV] [WITHSCORES]; ZRANGE {z} {bound} {bound} [BYSCORE] [REV] [{limit}] [WITHSCORES]; ZREVRANGE {z} {int} {int} [WITHSCORES]
ZRANGEBYSCORE {z} {bound} {bound} [WITHSCORES] [{limit}]; ZREVRANGEBYSCORE {z} {bound} {bound} [{limit}]; ZREM {z} {member} [{member}]
ZREMRANGEBYSCORE {z} {bound} {bound}; ZREMRANGEBYRANK {z} {int} {int}; ZPOPMIN {z} [{int}]; ZPOPMAX {z} [{int}]
ZUNION 2 {z} {any} [{weights}] [{aggregate}] [WITHSCORES]; ZUNION 3 {z} {e} {z} [{aggregate}] WITHSCORES; ZUNION {int} {z} [{z}] [{weights}]
LPUSH {l} {value} {value} [{value}]; RPUSH {l} {value} {value}; LPUSHX {l} {value}; RPUSHX {l} {value}; LPOP {l} [{int}]; RPOP {l} [{int}]
LLEN {l}; LINDEX {l} {int}; LRANGE {l} {int} {int}; LSET {l} {int} {value}; LTRIM {l} {int} {int}; LREM {l} {int} {value}
RENAME {any} {any}; RENAMENX {any} {any}; COPY {any} {any} [REPLACE] [{db}]
SADD {e} {item} [{item}] [{item}]; SREM {e} {item} [{item}]; SCARD {e}; SISMEMBER {e} {item}; SMISMEMBER {e} {item} {item}; SMEMBERS {e}
SMOVE {e} {e} {item}; SPOP {e} {all}; SRANDMEMBER {e} {all}; SSCAN {e} {cursor} [{match}] COUNT 100000
SINTER {e} [{e}] [{e}]; SUNION {e} [{e}]; SDIFF {e} [{e}] [{e}]; SINTERSTORE {e} {e} [{e}]; SUNIONSTORE {e} {e} [{e}]; SDIFFSTORE {e} {e} [{e}]`, "\n")

var argumentKinds = map[string]string{
	"s": "s|s|s|t|{any}", "h": "h|h|h|h|{any}", "z": "z|z|z|z|{any}", "l": "l|l|l|l|{any}", "any": "s|t|h|z|l|e",
	"e": "e|e|f|f|{any}", "item": "{n}|{n}|{member}", "all": "0|100000|x|1 2", "cursor": "0|0|0|x", "match": "MATCH 1*|match m?|TYPE set", "db": "DB 0|DB 1|db 16|DB x|DB",
	"int":   "0|1|2|3|-1|-2|{n}|-{n}|{n}|-1|{odd}",
	"odd":   "9223372036854775807|-9223372036854775807|9223372036854775808|01|+1|x|1.5|",
	"float": "{n}|{n}|-{n}|{n}.1|0.2|1798151050.123456|1798151050123|{oddfloat}", "oddfloat": "1e3|.5|1e-7|3e20|inf|-inf|nan|0x10|1_0|x|",
	"value": "{int}|{int}|{float}|text", "member": "m{n}|m{n}|a|b|", "bound": "{float}|({float}|-inf|+inf",
	"second": "4000000000|4000000001|5000000000|1|0", "past": "0|-1|x|9223372036854775807", "expiry": "EXAT {second}|pxat {second}500|EX 0|PX",
	"set": "NX|XX|get|KEEPTTL", "if": "NX|XX|GT|lt|GT|what", "add": "NX|XX|GT|LT|ch|INCR", "limit": "LIMIT {int} {int}",
	"weights": "WEIGHTS {weight} {weight}|weights {weight}", "weight": "{n}|{n}.1|0.5|x", "aggregate": "AGGREGATE SUM|AGGREGATE min|aggregate MAX|AGGREGATE x",
	"by": "BYINT {int}|BYINT {int}|BYFLOAT {float}", "low": "LBOUND {int}", "high": "UBOUND {int}|UBOUND {float}", "ttl": "{expiry}|PERSIST",
}

var placeholder = regexp.MustCompile(`\{[a-z]+\}`)

// expand replaces placeholders until none is left. Deep down, it takes the first alternative.
func (g *grammar) expand(text string, kinds map[string]string, size int) string {
	for depth := 0; placeholder.MatchString(text); depth++ {
		text = placeholder.ReplaceAllStringFunc(text, func(name string) string {
			choices := strings.Split(kinds[name[1:len(name)-1]], "|")
			switch {
			case name == "{n}":
				return strconv.Itoa(1 + g.IntN(size))
			case depth > 4:
				return choices[0]
			}
			return g.of(choices...)
		})
	}
	return text
}

func (g *grammar) dataCommand(template string, size int) []string {
	words := slices.DeleteFunc(strings.Fields(template), func(w string) bool { return w[0] == '[' && g.IntN(2) == 0 })
	return strings.Split(g.expand(strings.NewReplacer("[", "", "]", "").Replace(strings.Join(words, " ")), argumentKinds, size), " ")
}

func TestDataAnswersAsRedisDoes(t *testing.T) {
	w := newTwins(t, redisServer(t, "--hash-max-listpack-entries", "10000", "--hash-max-listpack-value", "10000"))
	templates := strings.Split(strings.Join(dataTemplates, "; "), "; ")
	for _, cmd := range data.Commands {
		if cmd.Name != "increx" && !slices.ContainsFunc(templates, func(s string) bool { return strings.HasPrefix(s, strings.ToUpper(cmd.Name)+" ") }) {
			t.Errorf("no template for %s", cmd.Name)
		}
	}
	for seed := *firstSeed; seed < *firstSeed+*dataSeeds; seed++ {
		g, size := &grammar{rand.New(rand.NewPCG(seed, 3))}, []int{6, 6, 900, 900}[seed%4]
		for range 12 {
			commands := [][]string{{"HELLO", fmt.Sprint(2 + seed%2)}, {"DEL", "h", "z", "l", "e"}}
			for _, fill := range [][2]string{{"HSET h", " m{n} {n}"}, {"ZADD z", " {n} m{n}"}, {"RPUSH l", " {n} {n}"}, {"SADD e", " {n} {item}"}} {
				commands = append(commands, g.dataCommand(fill[0]+strings.Repeat(fill[1], size/2), size))
			}
			for range 200 {
				c := g.dataCommand(g.of(templates...), size)
				if g.IntN(8) == 0 {
					c = append([]string{"EVAL", "return redis." + g.of("call", "pcall") + "(unpack(ARGV))", "0"}, c...)
				}
				commands = append(commands, c)
			}
			w.compare(commands)
		}
	}
	w.compare([][]string{{"SADD", "numbers", "10", "-3", "9"}, {"EVAL", "return redis.call('smembers', 'numbers')[2]", "0"}})
	drop := strings.Fields("DEL s t h z l e f")
	w.compare([][]string{drop, {"SELECT", "1"}, {"GET", "s"}, {"HGETALL", "h"}, {"LRANGE", "l", "0", "-1"}, {"ZRANGE", "z", "0", "-1"}, {"SMEMBERS", "e"}, drop})
	if pages := w.cluster.FSM.Table().Len(data.PageSpace) + w.cluster.FSM.Table().Len(data.PageSpace+1); pages != 0 {
		t.Errorf("%d pages outlive their keys", pages)
	}
}

func TestIncrexAnswersAsRedisDoes(t *testing.T) {
	w := newTwins(t, startRedis(t, testenv.Program(t, "redis-server-8.8"), "8.8."))
	for seed := *firstSeed; seed < *firstSeed+*dataSeeds; seed++ {
		g := &grammar{rand.New(rand.NewPCG(seed, 4))}
		commands := [][]string{{"HELLO", fmt.Sprint(2 + seed%2)}}
		for range 300 {
			for _, template := range []string{"INCREX s [{by}] [{low}] [{high}] [SATURATE] [{ttl}] " + g.of("", "[ENX]"), "GET s", "PEXPIRETIME s", g.of("PING", "DEL s", "SET s {value}")} {
				commands = append(commands, g.dataCommand(template, 9))
			}
		}
		w.compare(commands)
	}
}

func TestWatchAnswersAsRedisDoes(t *testing.T) {
	w := newTwins(t, redisServer(t))
	for _, between := range []string{"GET k", "SET k 1", "INCR k\r\nDECR k", "DEL k", "EXPIRE k 99", "SET k 2 NX", "ZADD new 1 a", "FLUSHDB", "SELECT 1\r\nSET k 5", "INCR k\r\nUNWATCH", "INCR k\r\nWATCH k", "INCR k\r\nEXEC", "MULTI\r\nWATCH k\r\nDISCARD\r\nINCR k"} {
		for _, queued := range []string{"", "PING", "INCR n\r\nLPUSH n a\r\nINCR n"} {
			in := []byte("FLUSHALL\r\nSET k 1\r\nWATCH k new\r\n" + between + strings.Repeat("\r\nMULTI\r\n"+queued+"\r\nEXEC", 2) + "\r\n")
			if want, got := exchange(t, w.redis, in), exchange(t, w.ours, in); got != want {
				t.Errorf("%q\n redis: %q\nlimitd: %q", in, want, got)
			}
		}
	}
}

// luaKinds generates programs over three variables and a table. It avoids negative zero.
var luaKinds = map[string]string{
	"var": "a|b|c|t.x|t[1]",
	"num": "{n}|{var}|{var}|0.1|1798151050123456|314922250.123456|('010'+{num})|({num}+{num})|({num}- {num})|({num}*{n})|({num}/{n})|({num}%{n}.5)|(0+-({num}))" +
		"|math.floor({num})|math.max({num},'{n}')|(0+math.fmod({num},{n}))|(#{str})|({bool} and {num} or {num})|tonumber({num} ..'')|f({num})|(tonumber({str}) or 2^{n})",
	"str":    "'ab{n}'|tostring({num})|({num} ..{str})|({str}):sub({n}-5,-{n})|string.format('{format}',{num})|cjson.encode({ {num},{str} })|'1e{n}'",
	"format": "%d|%.3f|%g|%s|%10.4e|%-8d,|%.17g|%05.1f",
	"bool":   "{n}>4|{num}<{num}|{var}=={var}|not({bool})|({bool} or {bool})|({bool} and {bool})|t.none",
	"stmt": "{var}={num}|{var},{var}={num},{num}|{var},{var},{var}={var},g({var})|if {bool} then {stmt} else {stmt} end|for i=1,'2' do {stmt} end|out[#out+1]={str}" +
		"|do local a,b=b,{num} {stmt} c=a end|pcall(function() {stmt} error('e') end)|table.insert(out,1,{num} ..'')|for k in ipairs({ 1,2 }) do {stmt} end|{var}={bool} and {var} or {var}",
	"text": "a|b| |1|(|)|{text}{text}|{text}{text}{text}", "class": "a|b|.|%d|%W|[ab]|[^a-b1]|%(", "repeat": "|*|+|-|?|",
	"pattern": "{class}{repeat}|{class}{repeat}|{pattern}{pattern}|{pattern}{pattern}|({pattern})|()|%b()|%f[%w]", "from": "||^", "to": "||$|(.)%1",
}

func TestScriptsAnswerAsRedisDoes(t *testing.T) {
	w := newTwins(t, redisServer(t))
	for line := range strings.Lines(testenv.ReadFile(t, "testdata/scripts.lua")) {
		w.compare([][]string{{"FLUSHALL"}, {"EVAL", strings.ReplaceAll(line, "¶", "\n"), "1", "k", "3", "1e3"}})
	}
	for seed := *firstSeed; seed < *firstSeed+*dataSeeds; seed++ {
		g := &grammar{rand.New(rand.NewPCG(seed, 5))}
		var commands [][]string
		for range 100 {
			for _, program := range []string{
				"local a,b,c,t,out=1,2,3,{ 4,x=5 },{} local function f(x) x=math.abs(x) return x+a end local function g(x) return x,b end " +
					"{stmt} {stmt} {stmt} {stmt} redis.call('set','k',a) return { redis.call('get','k'),b..'',c,t.x,t[1],out }",
				"local s,p,all='{text}{text}{text}','{from}{pattern}{to}',{} for x in s:gmatch(p) do all[#all+1]=x end return { { s:find(p,{n}-6) },{ s:match(p) },{ s:gsub(p,'<%1>') },all }",
			} {
				commands = append(commands, []string{"EVAL", g.expand(program, luaKinds, 9), "0"})
			}
		}
		w.compare(commands)
	}
}

func TestGeneratedControlFlowAnswersAsOnRedis(t *testing.T) {
	w := newTwins(t, redisServer(t))
	for seed := *firstSeed; seed < *firstSeed+*dataSeeds; seed++ {
		for i := range uint64(100) {
			w.compare([][]string{{"EVAL", fmt.Sprintf("-- luagen.Script(%d)\n", 100*seed+i) + luagen.Script(100*seed+i), "0"}})
		}
	}
}
