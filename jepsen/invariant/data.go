package invariant

import (
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"
)

// Each of these workloads increments one counter. Transactions and scripts keep theirs in
// three keys of different types, and every reply has all three values.

func countersTurn(c *client) bool {
	incr := func(c *client) { c.do("incr", "counter", 1, command("INCR counter")) }
	wait := c.writeBeside(incr)
	incr(c)
	wait()
	c.move()
	return c.do("read", "counter", 1, command("GET counter")).ok()
}

func (c *client) transact(f string, lines ...string) Op {
	var cmds [][]string
	for _, line := range slices.Concat([]string{"MULTI"}, lines, []string{"EXEC"}) {
		cmds = append(cmds, strings.Fields(line))
	}
	return c.do(f, "transaction", 3, cmds...)
}

// transactionsTurn increments by WATCH, GET and SET, while another connection increments too.
func transactionsTurn(c *client) bool {
	const hash, list = "HINCRBY t:hash n 1", "RPUSH t:list x"
	reply, _, err := c.send(command("WATCH t:string"), command("GET t:string"))
	if err != nil {
		return false
	}
	read := append(numbers(reply), 0)[0]
	wait := c.writeBeside(func(other *client) { other.transact("incr", "INCR t:string", hash, list) })
	if c.rng.IntN(2) == 0 {
		wait()
	}
	c.transact("watch", fmt.Sprint("SET t:string ", read+1), "GET t:string", hash, list)
	wait()
	c.move()
	return c.transact("read", "GET t:string", "HGET t:hash n", "LLEN t:list").ok()
}

// script has long members, so that the sorted set soon has several pages.
const script = `local n = (redis.call('GET', KEYS[1]) or 0) + 1
redis.call('SET', KEYS[1], n)
if ARGV[1] == 'abort' then redis.call('no-such-command') end
redis.call('ZADD', KEYS[3], n, n .. string.rep('.', 100))
return {n, redis.call('HINCRBY', KEYS[2], 'n', 1), redis.call('ZCARD', KEYS[3])}`

// scriptsTurn runs a script that fails after its first write, and then two that succeed.
func scriptsTurn(c *client) bool {
	run := func(c *client, f string) Op {
		return c.do(f, "script", 3, command("EVALSHA %x 3 s:string s:hash s:set %s", sha1.Sum([]byte(script)), f))
	}
	if run(c, "abort").noScript() {
		c.do("load", "source", 0, []string{"SCRIPT", "LOAD", script})
	}
	defer c.writeBeside(func(other *client) { run(other, "incr") })()
	return run(c, "incr").ok()
}

func (o Op) noScript() bool { return strings.HasPrefix(o.Error, "NOSCRIPT") }

func checkCounter(name string) func([]Op) Result {
	return func(ops []Op) (r Result) {
		var counter sequence
		for _, o := range ops {
			if o.Name != name {
				continue
			}
			if counter.add(o); o.ok() && len(o.Values) > 1 {
				r.require(slices.Min(o.Values) == slices.Max(o.Values), "partial update: the keys differ in %v", o)
			}
		}
		counter.check(&r)
		return r
	}
}

func checkScripts(ops []Op) Result {
	r := checkCounter("script")(ops)
	loaded := slices.IndexFunc(ops, func(o Op) bool { return o.F == "load" && o.ok() })
	for _, o := range ops {
		if loaded >= 0 && o.noScript() {
			r.require(o.From < ops[loaded].To, "%v did not find the script of %v", o, ops[loaded])
		}
	}
	return r
}
