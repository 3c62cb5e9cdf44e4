package invariant

import (
	"fmt"
	"slices"
	"strconv"
)

// document has a unique number in each of its rules, and an admission's reply shows all
// three: as the limit and as two flags. Every version also has the policies of other workloads.
const document = `policy.p.rule = [
	{name = "%[1]s", limits = "fixed:0/1h", mode = "flag"},
	{name = "limit", limits = "fixed:%[1]s/1h"},
	{name = "0%[1]s", limits = "fixed:0/1h", mode = "flag"},
]
` + prepaid + "\n" + notifying

// policiesTurn replaces the document while it checks a call, and then checks at another node.
func policiesTurn(c *client) bool {
	check := func(c *client) bool { return c.do("check", "p", 7, command("RL.CHECK p")).yes() }
	wait := c.beside(func(other *client) { check(other) })
	name := c.unique()
	set := c.do("set", name, 1, []string{"RL.POLICY", "SET", fmt.Sprintf(document, name)})
	wait()
	c.move()
	return check(c) && set.ok()
}

func checkPolicyVersions(ops []Op) (r Result) {
	sets := map[string]Op{}
	var versions sequence
	for _, o := range ops {
		if o.F == "set" {
			sets[o.Name] = o
			versions.add(o)
		}
	}
	versions.check(&r)
	for _, o := range ops {
		if o.F != "check" || !o.yes() {
			continue
		}
		n := o.Values[1]
		r.require(slices.Equal(o.Values[7:], []int64{n, n}), "%v has the limit of document %d and the flags of %v", o, n, o.Values[7:])
		set, sent := sets[strconv.FormatInt(n, 10)]
		r.require(sent && !set.failed() && set.From < o.To, "%v used a document that was not applied", o)
		if least := versions.least(o); set.ok() {
			r.require(set.Values[0] >= least, "%v used version %d after version %d was acknowledged", o, set.Values[0], least)
		}
	}
	return r
}
