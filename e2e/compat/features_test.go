//go:build compat

package compat

import (
	"fmt"
	"strings"

	"limitd/e2e/framework"
)

const samplePolicies = `
policy.api.rule = [{name = "r", by = "user", limits = "log:10/1d"}]
policy.sms.rule = [{name = "r", by = "user", limits = "log:10/1d", charge = "commit"}]
`

// runScript runs lines of the form "command -> start of its reply".
func runScript(c framework.Client, lines string) {
	c.T.Helper()
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		command, want, _ := strings.Cut(strings.TrimSpace(line), " -> ")
		c.Expect(want, command)
	}
}

// writeFeatures is writeSample for the records that came with entry version 3, and for functions
// if the release has them. In its commands, @ stands for the prefix.
func (r release) writeFeatures(old framework.Client, prefix string) (check func(framework.Client)) {
	run := func(c framework.Client, script string) {
		c.T.Helper()
		runScript(c, strings.ReplaceAll(script, "@", prefix))
	}
	old.Expect("", "RL.POLICY SET", samplePolicies)
	members := make([]any, 0, 1000)
	for i := range 500 {
		members = append(members, i, fmt.Sprint("member-", i))
	}
	old.Expect("500", "ZADD "+prefix+"zset", members...)
	script := "return '" + prefix + "script'"
	sha, err := old.ScriptLoad(old.T.Context(), script).Result()
	if err != nil {
		old.T.Fatal(err)
	}
	run(old, `
		RL.CHECK api user=@ann ID @check -> [1 10 9 *
		RL.POLICY OVERRIDE api r user=@banned LIMITS 0/1d TTL 1d -> OK
		RL.POLICY OVERRIDE api r user=@big LIMITS log:50/1d TTL 1d -> OK
		RL.CHECK api user=@big -> [1 50 49 *
		RL.CHECK sms user=@ann ID @sent HOLD @sent 20m -> [1 10 9 *
		RL.COMMIT @sent -> 1
		RL.CHECK sms user=@ann ID @sending HOLD @sending 20m -> [1 10 8 *
		RL.RESERVE @live 20m 1 @held log:100/1d COST 7 -> [1 *
		RL.RESERVE @committed 20m 1 @held log:100/1d COST 20 -> [1 *
		RL.COMMIT @committed COST 11 -> 1
		RL.RESERVE @cancelled 20m 1 @held log:100/1d COST 30 -> [1 *
		RL.CANCEL @cancelled -> 1
		RL.RESERVE @permit 20m 1 @slots concurrent:1 -> [1 *
		RL.LEASE @leased log:100/1d 30 ID @lease TTL 20m -> [30 *
		SET @counter 41 EX 86400 -> OK
		HSET @hash b 1 a 2 -> 2
		RPUSH @list x y z -> 3`)
	checkFunctions := func(framework.Client) {}
	if r.entry >= functionsEntry {
		checkFunctions = writeFunctions(old, prefix)
	}

	return func(c framework.Client) {
		c.T.Helper()
		checkFunctions(c)
		c.Expect(samplePolicies, "RL.POLICY GET")
		c.Expect(prefix+"script", "EVALSHA "+sha+" 0")
		run(c, `
			RL.CHECK api user=@ann ID @check -> [1 10 9 *
			RL.CHECK api user=@ann -> [1 10 8 *
			RL.CHECK api user=@banned -> [0 0 0 *
			RL.CHECK api user=@big -> [1 50 48 *
			RL.COMMIT @sent -> 0
			RL.CHECK sms user=@ann ID @sending HOLD @sending 20m -> [1 10 *
			RL.CHECK sms user=@ann PEEK -> [1 10 8 *
			RL.CANCEL @sending -> 1
			RL.CHECK sms user=@ann PEEK -> [1 10 9 *
			RL.PEEK @held log:100/1d -> [1 100 82 *
			RL.COMMIT @committed -> 0
			RL.COMMIT @cancelled -> 0
			RL.RENEW @live 20m -> 1
			RL.COMMIT @live COST 2 -> 1
			RL.PEEK @held log:100/1d -> [1 100 87 *
			RL.RESERVE @second 20m 1 @slots concurrent:1 -> [0 *
			RL.CANCEL @permit -> 1
			RL.RESERVE @third 20m 1 @slots concurrent:1 -> [1 *
			RL.LEASE @leased log:100/1d 30 ID @lease TTL 20m -> [30 *
			RL.REFUND @leased log:100/1d 10 ID @lease -> [1 100 80 *
			INCR @counter -> 42
			TTL @counter -> 8
			HGETALL @hash -> [b 1 a 2]
			LRANGE @list 0 -1 -> [x y z]
			ZREMRANGEBYSCORE @zset 0 497 -> 498
			ZRANGE @zset 0 -1 -> [member-498 member-499]`)
	}
}
