// Package invariant has the workloads that are judged by their replies alone, and their
// checkers. The same code runs against real processes and in the simulation.
//
// The workloads share rounds and log entries with those of package workload, but use a
// database of their own, so that the checkers with a model can leave their records out.
// No checker reads a client's clock, because cluster time may jump when all voters reboot.
package invariant

import (
	"fmt"

	"limitd/jepsen/history"
	"limitd/trace"
)

// File holds the operations of a run.
const File = "invariants.json"

// Database is the one that the workloads select.
const Database = 9

// OwnsCall reports whether a traced call is of these workloads.
func OwnsCall(c trace.Call) bool { return c.NS == Database || c.Op == "check" || c.Op == "command" }

// OwnsEffect reports whether an effect is on their records: those of the database, its IDs
// and holds, and everything from the namespace of policies on.
func OwnsEffect(e trace.Effect) bool { return e.NS%16 == Database || e.NS >= 48 }

// Op is a completed operation.
type Op struct {
	F      string       `json:"f"`
	Name   string       `json:"name"` // of the hold, document or counter
	Type   history.Type `json:"type"`
	From   int64        `json:"from"`             // the invocation's place among all invocations and completions
	To     int64        `json:"to"`               // the completion's
	Sent   int64        `json:"sent,omitempty"`   // when its last command was sent
	Time   int64        `json:"time"`             // of the completion
	Values []int64      `json:"values,omitempty"` // the numbers in the reply
	Error  string       `json:"error,omitempty"`
}

func (o Op) String() string {
	return fmt.Sprintf("%s %s (from %d, at %.3f s: %s %v)", o.F, o.Name, o.From, float64(o.Time)/1e9, o.Type, o.Values)
}

func (o Op) ok() bool { return o.Type == history.OK }

func (o Op) failed() bool { return o.Type == history.Fail }

// yes reports whether the reply begins with 1: admitted, settled or renewed.
func (o Op) yes() bool { return o.ok() && o.Values[0] == 1 }

// Result is what a checker found.
type Result struct {
	Checked    int64
	Violations []string
}

func (r *Result) require(ok bool, format string, args ...any) {
	if r.Checked++; !ok {
		r.Violations = append(r.Violations, fmt.Sprintf(format, args...))
	}
}

// Checker is one invariant. Check takes operations in the order of their completion.
type Checker struct {
	Name, Promise, Says string
	Check               func([]Op) Result
}

// Checkers are all invariants.
var Checkers = []Checker{
	{"permits", "P1", "concurrent:N never has more than N live permits", checkPermits},
	{"settle-once", "P4", "a hold is settled at most once, and charged only by a commit", checkSettleOnce},
	{"policy-versions", "P4", "an admission uses one version of the document, and not an outdated one", checkPolicyVersions},
	{"counters", "P2", "no increment is lost or repeated", checkCounter("counter")},
	{"transactions", "P2, P4", "a transaction updates all of its keys or none, and WATCH prevents lost updates", checkCounter("transaction")},
	{"scripts", "P2, P4", "a script updates all of its keys or none, loses no update, and stays loaded", checkScripts},
	{"leases", "P1, P2", "leased units are charged once and returned once, and a repeat does not extend them", checkLeases},
	{"credits", "P1, P2", "an ID grants credits once, and they are neither overspent nor lost", checkCredits},
	{"events", "P2", "a reader that resumes from an ID sees each event once", checkEvents},
	{"exactly-once", "P10", "a command through the proxy takes effect once, EXEC ignores no change, and WAITAOF confirms no lost write", checkExactlyOnce},
}

// workloads each take one turn, and report whether it ran to its end.
var workloads = []func(*client) bool{holdsTurn, policiesTurn, countersTurn, transactionsTurn, scriptsTurn, leasesTurn, creditsTurn, eventsTurn}
