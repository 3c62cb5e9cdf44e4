package resp

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The steps of TestMixesOfFeatures for totals and their corrections. They use a policy of their own.

var mixBiller = &User{Name: "biller", May: MayLimit, Policies: []string{"abilled"}}

// mixLedger is what the application expects of policy abilled.
type mixLedger struct {
	limit   int
	calls   []*billedCall
	total   int
	charged int // the total without adjustments
	used    int // in window
	window  time.Duration
	purges  int
	ended   int // the total of February under rule monthly
	tickets map[string]bool

	stored      bool // rule bill has a total
	gone        bool // one has been purged
	monthStored bool // rule monthly has had a total, in any month
	monthGone   bool // one has been purged
}

type billedCall struct {
	command  []string
	cost     int // what it has been charged; 0 before its commit and after its refund
	admitted bool
	refunded bool
	hold     string
	at       time.Duration
	purges   int
}

// billedPolicy has the limit of the present document, for an edit to change it.
func (m *mix) billedPolicy(async bool) string {
	m.ledger.limit = m.limit
	return fmt.Sprintf(`
[policy.abilled]
refunds = true
durability = %q
rule = [
  { name = "rate", by = "user", limits = "fixed:%d/1m", charge = "commit" },
  { name = "bill", by = "user", limits = "fixed:1/year", charge = "commit", mode = "flag", keep = "9d" },
  { name = "monthly", by = "user", limits = ["fixed:1000000/day", "fixed:1000000/year,month=6"], charge = "commit", keep = "9d", bill = "month" },
]
`, map[bool]string{false: "sync", true: "async"}[async], m.limit)
}

func field(reply []string, name string) int {
	n := -1
	if i := slices.Index(reply, name); i >= 0 && i+1 < len(reply) {
		n, _ = strconv.Atoi(reply[i+1])
	}
	return n
}

// bill makes, repeats or refunds a call, and commits it at once if it has a hold.
func (m *mix) bill() {
	l := &m.ledger
	if l.window != m.now/mixWindow {
		l.window, l.used = m.now/mixWindow, 0
	}
	if len(l.calls) == 0 || m.rnd.IntN(3) == 0 {
		id := fmt.Sprint("bill", len(l.calls))
		call := &billedCall{command: []string{"RL.CHECK", "abilled", "user=ann", "COST", "2", "ID", id, "IDTTL", "20h"}}
		if m.rnd.IntN(2) == 0 {
			call.hold, call.command = id, append(call.command, "HOLD", id, "1s")
		}
		l.calls = append(l.calls, call)
	}
	call := l.calls[len(l.calls)-1-m.rnd.IntN(min(3, len(l.calls)))]
	if m.rnd.IntN(3) == 0 {
		m.refund(call)
	} else if m.do(mixBiller, call.command...)[0] == "1" && !call.admitted {
		m.seen["retried after a refund"] += oneIf(call.refunded)
		if l.used+2 > l.limit {
			m.failf("2 units were admitted after %d of %d", l.used, l.limit)
		}
		*call = billedCall{command: call.command, hold: call.hold, cost: 2, admitted: true, at: m.now, purges: l.purges}
		if call.hold != "" {
			call.cost = 1 + m.rnd.IntN(3)
			if m.do(mixBiller, "RL.COMMIT", call.hold, "COST", strconv.Itoa(call.cost))[0] != "1" {
				m.failf("the commit failed")
			}
		}
		l.used, l.total, l.charged = l.used+call.cost, l.total+call.cost, l.charged+call.cost
		l.stored = true
		l.monthStored = true
	}
	m.checkLedger()
}

func (m *mix) refund(call *billedCall) {
	l, command := &m.ledger, append(slices.Clone(call.command), "REFUND")
	if m.do(mixRevoked, command...)[0] != "NOPERM" {
		m.failf("a user refunded under a policy that they may not use")
	}
	if refunded := field(m.do(mixBiller, command...), "refunded") == 1; refunded != (call.admitted && !m.down) {
		m.failf("refunded: %v, but admitted: %v", refunded, call.admitted)
	} else if !refunded {
		return
	}
	call.admitted, call.refunded = false, true
	m.seen[map[bool]string{false: "refunded", true: "refunded at full memory"}[m.full]]++
	if call.purges == l.purges {
		l.charged -= call.cost
	}
	switch {
	case call.purges != l.purges:
	case call.at/mixWindow == l.window:
		l.used, l.total = l.used-call.cost, max(0, l.total-call.cost)
	default:
		l.total = max(0, l.total-call.cost)
		m.seen["refunded after its window"]++
	}
}

// correct adjusts the total under one of a few IDs, or purges the caller.
func (m *mix) correct() {
	l := &m.ledger
	if m.rnd.IntN(4) == 0 {
		if m.do(scriptUsers["helpdesk"], "RL.PURGE", "abilled", "CONFIRM", "yes")[0] != "NOPERM" {
			m.failf("a user of the group support has purged")
		}
		m.confirm()
		if field(m.do(scriptUsers["support"], "RL.PURGE", "abilled", "user=ann", "CONFIRM", "yes"), "removed") == 1 {
			l.total, l.charged, l.used, l.purges = 0, 0, 0, l.purges+1
			l.ended = 0
			l.gone = l.gone || l.stored
			l.monthGone = l.monthStored
			l.stored = false
			m.seen["purged"]++
		}
	} else {
		units := oneOf(m, -3, -1, 2, 5)
		id := fmt.Sprint("ticket", units, "-", m.rnd.IntN(3))
		adjusted := field(m.do(scriptUsers["helpdesk"], "RL.ADJUST", "abilled", "bill", "user=ann", "UNITS", strconv.Itoa(units), "ID", id), "adjusted") == 1
		purged := l.gone && !l.stored
		if want := !purged && !l.tickets[id] && l.total+units >= 0 && !m.down && !m.lowDisk.Load(); adjusted != want {
			m.failf("adjusted: %v, want %v", adjusted, want)
		}
		if adjusted {
			l.total, l.tickets[id] = l.total+units, true
			l.stored = true
			m.seen["adjusted"]++
		}
	}
	m.checkLedger()
}

// export may adjust the month that ended this morning. Any node must list it at once, and no open period.
func (m *mix) export() {
	l := &m.ledger
	helpdesk := scriptUsers["helpdesk"]
	if m.rnd.IntN(2) == 0 {
		reply := m.do(helpdesk, "RL.ADJUST", "abilled", "monthly", "user=ann", "UNITS", "7", "ID", fmt.Sprint("late", len(m.log)), "PERIOD", "2027-02-10")
		adjusted := field(reply, "adjusted") == 1
		refused := strings.Contains(strings.Join(reply, " "), "may have been purged")
		if adjusted && l.monthGone {
			m.failf("an adjustment has created a total from before a purge")
		}
		if refused && !l.monthGone {
			m.failf("an adjustment was refused, although no total has been purged")
		}
		m.seen["adjustment of a purged total"] += oneIf(refused)
		m.seen["adjustment of a purged total at full memory"] += oneIf(refused && m.full)
		l.ended += 7 * oneIf(adjusted)
		l.monthStored = l.monthStored || adjusted
	}
	rows := m.do(helpdesk, "RL.USAGE", "abilled", "ENDED", "yes", "COUNT", "10000")
	if m.down {
		if rows[0] != "TRYAGAIN" {
			m.failf("an export without a quorum was not refused")
		}
		m.seen["export refused"]++
		return
	}
	listed := strings.Count(strings.Join(rows, " "), "period_end")
	if rows[0] != "0" || listed != oneIf(l.ended > 0) || max(0, field(rows, "used")) != l.ended {
		m.failf("the export should have only February, with %d units", l.ended)
	}
	m.seen["exported beside an open period"] += oneIf(l.ended > 0 && l.charged > 0)
}

func (m *mix) checkLedger() {
	if m.confirm(); m.down {
		return
	}
	l := &m.ledger
	if got := max(0, field(m.do(scriptUsers["helpdesk"], "RL.USAGE", "abilled", "user=ann", "RULE", "bill", "PERIOD", "2027-03-01"), "used")); got != l.total {
		m.failf("the total is %d, but should be %d", got, l.total)
	}
	rows := m.do(scriptUsers["helpdesk"], "RL.USAGE", "abilled", "user=ann", "RULE", "monthly", "PERIOD", "2027-03-01")
	if got := max(0, field(rows, "used")); got != l.charged || strings.Count(strings.Join(rows, " "), "period_end") > 1 {
		m.failf("the totals under bill are %s, but should be one of %d", rows, l.charged)
	}
	peek := strings.Fields(m.send(0, 0, mixBiller, "RL.CHECK", "abilled", "user=ann", "PEEK"))
	if want := strconv.Itoa(max(0, l.limit-l.used)); l.window == m.now/mixWindow && peek[2] != want {
		m.failf("%s units are left, but should be %s", peek[2], want)
	}
}
