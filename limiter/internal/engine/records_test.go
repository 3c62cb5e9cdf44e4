package engine

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/fsm"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
)

var update = flag.Bool("update", false, "write the golden records of the newest feature level")

// goldenRun makes calls at one feature level, a second apart.
type goldenRun struct {
	*Offline
	t     *testing.T
	level uint8
	now   int64
}

func (g *goldenRun) do(c call.Call) {
	g.t.Helper()
	g.now += int64(time.Second)
	if c.Owner = call.OwnerOf("app"); c.Op == call.Command {
		c.Body.Actor = "ops"
	}
	g.begin(g.now)
	g.r.tx.Turn.Version = g.level
	g.decide(&c)
	if c.Status != call.OK || c.Op == call.Command && c.Body.Reply.Type == call.ReplyError {
		g.t.Fatalf("call %d: %s %+v", g.entry.Index, c.ErrorText(), c.Body)
	}
}

func (g *goldenRun) check(cost int64, attrs, id, hold string) {
	g.t.Helper()
	c := checkCall(cost, attrs)
	if c.ID = []byte(id); hold != "" {
		c.Body.Hold = call.Hold{Name: []byte(hold), TTL: int64(time.Hour)}
	}
	g.do(c)
}

// dump returns a line for each record: namespace, key, subkey and state.
func (g *goldenRun) dump() string {
	var lines []string
	r := g.r.e.read(g.now)
	for ns := range 256 {
		for cursor := uint64(0); ; {
			cursor = r.tx.Scan(uint8(ns), cursor, 1000, func(key []byte) {
				r.tx.Table.Records(r.tx.Table.Hash(uint8(ns), key), uint8(ns), key, func(x fsm.Record) {
					lines = append(lines, fmt.Sprintf("%03d %+q %x %x\n", ns, key, x.Ident, x.State))
				})
			})
			if cursor == 0 {
				break
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

const goldenDocument = `[policy.p]
attributes = { ip = "ip", phone = "phone:BD" }
rule = [
{ name = "quota", by = "user", missing = "skip", tier_by = "plan", tiers = { pro = ["fixed:100/year"], default = ["fixed:10/year"] }, anchor = "since", keep = "400d", notify = [80] },
{ name = "login", by = "ip", missing = "skip", limits = "log:1/1h", charge = "failure", cost = 1, block = ["1m", "5m"], gaps = ["2s"], forget = "3h", reset_on_success = true, failure_ratio = { over = 0.5, window = "5m" } },
{ name = "llm", by = "team", missing = "skip", limits = "fixed:900/day", charge = "commit", cost = "tokens", mode = "flag" },
{ name = "sms", by = "phone", missing = "skip", limits = "50/1h", adaptive = { signal = "backend", max = 90 } },
]`

// storeEveryRecord stores each kind of record that 0.3.0 has.
func (g *goldenRun) storeEveryRecord() {
	g.do(commandCall(request.NameSetPolicies, goldenDocument, "ops", "", "first"))
	g.do(commandCall(request.NameAddCredit, "p", "quota", 50, "90d", "inv-1", "bought", "user=ann"))
	g.do(commandCall(request.NameAddCredit, "p", "quota", 7, "", "inv-2", "", "user=ann"))
	g.do(commandCall(request.NameRevokeCredit, "p", "quota", "inv-2", "mistake", "user=ann"))
	g.check(120, "user=ann plan=pro since=2023-04-06", "check-1", "")
	g.do(commandCall(request.NameNotedOverride, "p", "llm", "1d", "fixed:70/day;9/1s", "trial", "team=blue"))
	g.check(1, "ip=192.0.2.1", "check-2", "failed")
	commit := settleCall("failed", call.Commit, 0)
	commit.Body.Hold.Outcome = call.Failure
	g.do(commit)
	g.check(1, "ip=192.0.2.2 team=red tokens=33", "check-3", "open")
	g.do(commandCall(request.NameBan, "p", "1h", "abuse", "ip=198.51.100.0/24"))
	g.do(commandCall(request.NameBan, "*", "", "", "phone=01712345678"))
	g.do(commandCall(request.NameSignal, "backend", "load=0.25", "p99_ms=10"))
	g.do(commandCall(call.CommandScriptLoad, "return 1"))
	g.do(commandCall(call.CommandEval, "return 2", 0))
	g.do(call.Call{Op: call.Take, Key: []byte("t"), Limit: parsed(g.t, "10/1h"), Cost: 5, ID: []byte("take-1")})
	g.do(call.Call{Op: call.Take, Key: []byte("t"), Limit: parsed(g.t, "10/1h"), Cost: -2, ID: []byte("take-1")})
	g.do(leaseCall(g.t))
	g.do(reserveCall("plain", parsed(g.t, "concurrent:3"), 2, time.Hour))

	g.begin(g.now)
	g.r.Sign(call.Receipt{Run: 0x0102030405060708, Round: 300})
	g.apply(g.r.tx.Turn, g.r.tx.Effects())
}

// storeLedgerRecords stores each record that level 5 has added or changed.
func (g *goldenRun) storeLedgerRecords() {
	g.do(commandCall(request.NameSetPolicies, `[policy.p]
refunds = true
rule = [{ name = "q", by = "user", limits = "fixed:10/month", anchor = "since", keep = "9d", charge = "commit" }]`, "ops", ""))
	g.do(commandCall(request.NameAddCredit, "p", "q", 5, "", "inv-1", "", "user=ann"))
	g.check(12, "user=ann since=6", "check-1", "")
	g.check(1, "user=ann since=6", "check-2", "over")
	commit := settleCall("over", call.Commit, 0)
	commit.Body.Hold.Costs = []call.ActualCost{{For: call.CostOfCall, Units: 7}}
	g.do(commit)
	g.do(commandCall(request.NameAdjust, "p", "q", -1, "ticket-1", "", "", "user=ann"))
	g.do(commandCall(request.NameNotedOverride, "p", "q", "", "unlimited", "", "user=bob"))
	g.check(3, "user=bob since=6", "", "")
	g.check(4, "user=bob since=6", "", "open")
}

// The file of level 4 was written by 0.3.0. During a rolling upgrade, that release reads what this
// one stores. Package record tests the meaning of each field in these files.
func TestStoredRecordsAreTheGoldenOnes(t *testing.T) {
	for _, level := range []uint8{4, 5} {
		g := &goldenRun{offline(0), t, level, testStart}
		if level == 4 {
			g.storeEveryRecord()
		} else {
			g.storeLedgerRecords()
		}
		got, file := g.dump(), fmt.Sprintf("../record/testdata/level%d.txt", level)
		if *update && level == fsm.ReadsEntry {
			if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(file)
		if err != nil || !bytes.Equal(want, []byte(got)) {
			t.Errorf("the records at level %d differ from %s (%v):\n%s", level, file, err, got)
		}
	}
}
