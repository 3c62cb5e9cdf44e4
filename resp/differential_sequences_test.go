package resp

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// permitLog uses the commands and the encoding of Redisson's RRateLimiter: the settings are in a
// hash, the free permits in a counter, and each grant is a packed member of a sorted set. It
// returns nil, or the milliseconds to wait.
const permitLog = `
local settings, free, grants = KEYS[1], KEYS[2], KEYS[3]
local wanted, now, token = tonumber(ARGV[1]), tonumber(ARGV[2]), ARGV[3]
local rate, period = tonumber(redis.call('hget', settings, 'rate')), tonumber(redis.call('hget', settings, 'interval'))
assert(wanted <= rate, 'more than the rate')
local left = tonumber(redis.call('get', free) or rate)
for _, grant in ipairs(redis.call('zrangebyscore', grants, 0, now - period)) do
	left = left + select(2, struct.unpack('Bc0I', grant))
end
redis.call('zremrangebyscore', grants, 0, now - period)
redis.call('set', free, left)
if left < wanted then
	return redis.call('zrange', grants, 0, 0, 'withscores')[2] + period - now
end
redis.call('zadd', grants, now, struct.pack('Bc0I', #token, token, wanted))
redis.call('decrby', free, wanted)
if redis.call('pttl', settings) > 0 then redis.call('pexpire', grants, redis.call('pttl', settings)) end`

func TestRedissonsSequence(t *testing.T) {
	acquire := func(permits, now int) []string {
		return []string{"EVAL", permitLog, "3", "l", "{l}:value", "{l}:permits", fmt.Sprint(permits), fmt.Sprint(now), fmt.Sprint("\x00\xff", now)}
	}
	commands := [][]string{{"HSETNX", "l", "rate", "5"}, {"HSETNX", "l", "interval", "1000"}}
	s := newScripted(t, true)
	s.do(commands[0]...)
	s.do(commands[1]...)
	for _, step := range []struct {
		permits, now int
		want         string
	}{{3, 1000, "$-1"}, {2, 1400, "$-1"}, {1, 1900, ":100"}, {3, 2000, "$-1"}, {1, 2100, ":300"}} {
		if got := s.do(acquire(step.permits, step.now)...); got != step.want+"\r\n" {
			t.Errorf("%+v: %q", step, got)
		}
	}
	for now, random := 1000, rand.New(rand.NewPCG(1, 2)); now < 30_000; now += 1 + random.IntN(400) {
		commands = append(commands, acquire(1+random.IntN(4), now), []string{"GET", "{l}:value"}, []string{"ZRANGE", "{l}:permits", "0", "-1"})
	}
	newTwins(t, redisServer(t)).compare(commands)
}

// GitLab limits how many different resources a user touches in a period with a set for each period.
func TestGitLabsSequence(t *testing.T) {
	var commands [][]string
	s := newScripted(t, true)
	for i, project := range strings.Fields("7 8 7 9 8") {
		touch := [][]string{{"SADD", "downloads:ann", project}, {"EXPIRE", "downloads:ann", "61"}, {"SCARD", "downloads:ann"}}
		var got string
		for _, command := range touch {
			got = s.do(command...)
		}
		if want := fmt.Sprintf(":%d\r\n", []int{1, 2, 2, 3, 3}[i]); got != want {
			t.Errorf("project %s: %q, want %q", project, got, want)
		}
		commands = append(append(commands, touch...), []string{"SISMEMBER", "downloads:ann", "9"}, []string{"INCR", "calls:ann"}, []string{"EXPIRE", "calls:ann", "61", "NX"})
	}
	s.cluster.Advance(61 * time.Second)
	s.run("SCARD downloads:ann -> 0")
	newTwins(t, redisServer(t)).compare(commands)
}

func TestStructAnswersAsRedisDoes(t *testing.T) {
	kinds := map[string]string{
		"field": "b|B|h|H|l|L|T|i|I|i1|i3|i6|i8|I{n}|f|d|x{field}|>{field}|<{field}|!{field}|!2{field}|!4{field}",
		"x":     "{n}|-{n}|{n}.5|2^{n}*37|-2^31|2^40+{n}|1798151050123|'{n}'",
	}
	g := &grammar{rand.New(rand.NewPCG(1, 6))}
	var commands [][]string
	for range 400 {
		commands = append(commands, []string{"EVAL", g.expand("local f='{field} {field}{field}' local s=struct.pack(f,{x},{x},{x}) "+
			"return { s,struct.size(f),string.format('%.17g %.17g %.17g %d',struct.unpack(f,s)) }", kinds, 9), "0"})
	}
	newTwins(t, redisServer(t)).compare(commands)
}

func TestAnUnsupportedCommandIsCountedEvenIfTheScriptSwallowsIt(t *testing.T) {
	s := newScripted(t, false)
	s.run(`2x EVAL "redis.pcall('PFADD','k','a') return 1" 0 -> 1`)
	if got := fmt.Sprint(s.srv.svc.UnsupportedCommands()); got != "map[other:0 pfadd:2]" {
		t.Error(got)
	}
}
