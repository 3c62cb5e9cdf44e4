package watch

import (
	"strings"
	"testing"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
)

var (
	production = link.History{Cluster: "production", Generation: 1}
	recovered  = link.History{Cluster: "production", Generation: 2}
	restored   = link.History{Cluster: "restored", Generation: 1}
	staging    = link.History{Cluster: "a-staging", Generation: 5}
)

// surveyOf reads a letter for each listed address: p, c (recovered), r or s, in upper case if the node
// knows a leader; - if it is down; ? if it is untried; O for a node of 0.6.0. Nodes after a | are not listed.
func surveyOf(text string) (s survey) {
	listed, _, _ := strings.Cut(text, "|")
	s.listed, s.untried = len(listed), strings.Count(listed, "?")
	s.unknown = strings.Count(listed, "O")
	for i, letter := range strings.ToLower(text) {
		h, ok := map[rune]link.History{'p': production, 'c': recovered, 'r': restored, 's': staging}[letter]
		if !ok {
			continue
		}
		x := s.findOrAdd(h)
		x.led = x.led || rune(text[i]) != letter
		if i < len(listed) {
			x.listed++
		}
		if h == restored {
			x.source = production.Cluster
		}
	}
	return s
}

func TestChoiceOfHistory(t *testing.T) {
	const never = -1
	for _, tc := range []struct {
		name    string
		surveys string // one for each second; the last one stays
		want    link.History
		second  int // from which it is served
	}{
		{"a majority decides at once", "PP-", production, 0},
		{"a recovery beside its cut-off ancestor", "PPC", production, never},
		{"a restore beside the remains of its source", "ppR", production, never},
		{"a rehearsal at a reused address", "PPR", restored, never},
		{"also if it answers first", "R??? R??? RPPP", production, 2},
		{"a restore of a recovery", "PPPccR", restored, 0},
		{"the ancestor answers first", "PP? PPC", production, never},
		{"or long before", "PP? PP? PP- PPC", recovered, 3},
		{"or last", "??C ??C PPC", production, never},
		{"or after a stranger", "S???? S???? SPPPC", production, never},
		{"the successor has an election, or misses a probe", "PPC PPc PP- PPC", production, never},
		{"the successor is given up", "PPC PP-", production, 31},
		{"the successor is not listed", "PPP|R", restored, never},
		{"a stranger answers first", "S?? SPP", production, 1},
		{"the others never answer", "P??", production, 1},
		{"a stranger at a reused address", "PPP PPS", staging, never},
		{"or at two", "PPP PSS", staging, never},
		{"a wrong guess at the start", "S?? S?? SPP", production, 2},
		{"a stranger without a leader", "sP- sPP", production, 1},
		{"a start without a quorum", "p-S", staging, never},
		{"in which the stranger answers first", "??S ??S ppS", production, 2},
		{"a start beside the remains of a recovery", "p-C", recovered, 0},
		{"or before they return", "--R ppR", production, never},
		{"a stranger is upgraded first", "OOS O-S OPS -PS PPS", staging, never},
		{"also without a quorum", "PPP p-S", staging, never},
		{"or without any node", "PPP --S", staging, never},
		{"a wrong guess, and a dead address", "---S PP-S", production, 1},
		{"the name moves to a restore and a stranger", "PPP RS-|PPP", restored, 31},
		{"a guess whose nodes answer last after a freeze", "PPP--SS P????SS PPP--SS", staging, never},
		{"a recovery", "PPP p-C", recovered, 4},
		{"a restore", "PPP --R", restored, 4},
		{"a restore beside a cluster that works", "PPP PPR", restored, never},
		{"or that has short elections", "PPP ppR ppR PPR ppR ppR PPR", restored, never},
		{"a restore without a leader", "PPP rrr", restored, never},
		{"a restore that is not listed", "PPP ---|R", restored, never},
		{"an earlier generation", "CCC cPP", production, never},
		{"the name moves", "PPP RRR|PPP", restored, 11},
		{"and flaps", "PPP RRR|P RRR|P RRP RRR|P", restored, 14},
		{"and has two dead addresses", "PPP R--|PPP", restored, 31},
		{"and has a dead address", "PPP RR-|PPP", restored, 31},
	} {
		var c chooser
		surveys, got := strings.Fields(tc.surveys), never
		for second := 0; second < 100 && got == never; second++ {
			c.observe(time.Unix(int64(second), 0), surveyOf(surveys[min(second, len(surveys)-1)]), 3*time.Second)
			if c.served == tc.want {
				got = second
			}
		}
		if got != tc.second {
			t.Errorf("%s: %v is served from second %d, want %d", tc.name, tc.want, got, tc.second)
		}
	}
}

func TestProxyReturnsFromAStrangerButNotFromARecovery(t *testing.T) {
	for surveys, want := range map[string]link.History{"--S --S PPS": production, "--S OOS OOS": {}, "PPP --C --C PPC PPC": recovered} {
		var c chooser
		for minute, text := range strings.Fields(surveys) {
			c.observe(time.Unix(int64(60*minute), 0), surveyOf(text), time.Second)
		}
		if c.served != want {
			t.Errorf("after %s, %v is served", surveys, c.served)
		}
	}
}

func TestMajorityWaitsOnlyBriefly(t *testing.T) {
	var c chooser
	for _, at := range []time.Duration{0, timers.MajorityChoice} {
		c.observe(time.Unix(0, 0).Add(at), surveyOf("PP?"), time.Second)
	}
	if c.served != production {
		t.Errorf("%v is served", c.served)
	}
}

func TestOldNodesCountDuringAnElection(t *testing.T) {
	old := &Node{state: up, status: link.Status{Role: link.Leaderless}}
	ns := Watcher{nodes: map[string]*Node{"a": old}, addresses: map[string]*address{"a": {listed: true, last: old}}}
	if got := ns.survey().unknown; got != 1 {
		t.Errorf("%d addresses count as those of old nodes", got)
	}
}
