package invariant

import "strings"

const (
	creditUnits  = 5 // of each of a key's two grants
	creditCost   = 3
	creditPeriod = 29 * 86_400_000 // ms for which the ID of a grant certainly lasts
)

// prepaid has no allowance, so only credits admit a call. Its anchor and keep add the records
// of a billing cycle.
const prepaid = `policy.prepaid.rule = [{name = "r", by = "u", limits = "fixed:0/month", anchor = "day", keep = "1d"}]`

// creditsTurn has two clients make the same two grants to a new key, and ask for more than they
// are worth. A peek then shows the balance.
func creditsTurn(c *client) bool {
	key := c.unique()
	peek := func() bool { return c.do("balance", key, 7, command("RL.CHECK prepaid u=%s day=31 PEEK", key)).ok() }
	buyAndSpend := func(c *client) {
		for _, id := range []string{key + "/a", key + "/b", key + "/a"} {
			c.do("grant", id, 4, command("RL.CREDIT ADD prepaid r u=%s UNITS %d ID %s", key, creditUnits, id))
			c.move()
			c.do("spend", key, 7, command("RL.CHECK prepaid u=%s day=31 COST %d", key, creditCost))
		}
	}
	if !peek() {
		return false
	}
	wait := c.writeBeside(buyAndSpend)
	buyAndSpend(c)
	wait()
	return peek()
}

// key is the caller that an operation is about. The name of a grant also has its ID.
func (o Op) key() string {
	key, _, _ := strings.Cut(o.Name, "/")
	return key
}

// granted reports whether a grant was answered as the first under its ID.
func (o Op) granted() bool { return o.ok() && o.Values[3] == 1 }

// checkCredits judges the turns that ended before an ID could be forgotten.
func checkCredits(ops []Op) (r Result) {
	began, byKey := map[string]Op{}, map[string][]Op{}
	for _, o := range ops {
		switch first, known := began[o.Name]; {
		case o.failed():
		case o.F == "grant" || o.F == "spend":
			byKey[o.key()] = append(byKey[o.key()], o)
		case o.F != "balance" || !o.ok():
		case !known:
			began[o.Name] = o
		case o.at() < first.at()+creditPeriod:
			checkBalance(&r, byKey[o.Name], o)
		}
	}
	return r
}

func checkBalance(r *Result, ops []Op, balance Op) {
	sent, acknowledged, granted := map[string]bool{}, map[string]bool{}, map[string]bool{}
	var spent, inDoubt int64
	for _, o := range ops {
		switch {
		case o.F == "grant":
			if sent[o.Name] = true; o.ok() {
				acknowledged[o.Name] = true
			}
			if o.granted() {
				r.require(!granted[o.Name], "ID %s granted twice: %v", o.Name, ops)
				granted[o.Name] = true
			}
		case o.yes():
			spent += creditCost
		case !o.ok():
			inDoubt += creditCost
		}
	}
	least, most := int64(len(acknowledged))*creditUnits-spent-inDoubt, int64(len(sent))*creditUnits-spent
	left := balance.Values[2]
	r.require(most >= 0, "overspent by %d units: %v", -most, ops)
	r.require(least <= left && left <= most, "%d credits are left, not %d to %d, after %v", left, least, most, ops)
}
