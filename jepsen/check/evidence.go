package check

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"limitd/internal/base/osutil"
	"limitd/jepsen/check/model"
	"limitd/jepsen/history"
	"limitd/jepsen/invariant"
	"limitd/jepsen/regional"
	"limitd/trace"
)

// evidence is the content of a run's files. Operations are linked to decisions by their tags, and
// rounds to entries by their digests.
type evidence struct {
	dir string

	// Recorded by the harness.
	run     history.Run
	ops     []*op // in order of invocation
	opByTag map[uint64]*op
	faults  []*history.Event // the start and the stop of each, in order
	health  []history.Health // each holds until the next

	// Recorded by workloads that not every run has.
	hasInvariants bool
	invariants    []invariant.Op
	regional      *regional.Evidence // nil unless it is a regional run

	// Recorded by the nodes.
	nodes         []*nodeTrace
	rounds        []*round // agreed or not, by term and number
	roundByDigest map[string]*round
	localRows     []*localRow
	lineage       []*entry // by index
	forked        []*entry // by index

	decisions      []*decision              // the agreed ones in order, then the local ones; no errors
	decisionsByTag map[uint64][]*decision   // the same, by operation
	agreedByID     map[model.ID][]*decision // the agreed ones that have an ID, in order
	refused        []*decision              // calls with an ID that were answered ERR, in order
	early          []*decision              // early answers, lost or not, from the rows of kind early

	clocks         clocks
	cachedVersions *recordVersions // see versions
}

// nodeTrace is the trace of one node.
type nodeTrace struct {
	name string
	rows []row // in the order written
}

// row is a line of a trace. Its Calls and Effects omit those of package invariant's workloads,
// which the model does not know.
type row struct {
	trace.Row
	line       int
	process    int            // which process of the node wrote it, from 1
	allEffects []trace.Effect // with nothing omitted
}

func (r *row) String() string { return fmt.Sprintf("trace/%s.jsonl:%d", r.Node, r.line) }

// load reads and joins the files of a run.
func load(dir string) (*evidence, error) {
	e := &evidence{
		dir:            dir,
		opByTag:        map[uint64]*op{},
		roundByDigest:  map[string]*round{},
		decisionsByTag: map[uint64][]*decision{},
		agreedByID:     map[model.ID][]*decision{},
	}
	for _, read := range []func() error{e.readHistory, e.readTraces, e.readInvariants, e.readRegional} {
		if err := read(); err != nil {
			return nil, err
		}
	}
	// Each step uses the results of those before it.
	e.joinRounds()
	e.joinEntries()
	e.joinDecisions()
	e.joinEarly()
	e.markSurplus()
	e.clocks = newClocks(e)
	return e, nil
}

// readHistory reads run.json, history.jsonl and health.jsonl.
func (e *evidence) readHistory() error {
	if err := history.ReadJSON(e.dir, history.RunFile, &e.run); err != nil {
		return err
	}
	events, err := history.ReadEvents(e.dir)
	if err != nil {
		return err
	}
	if err := e.readOps(events); err != nil {
		return err
	}
	e.health, err = history.ReadHealth(e.dir)
	if os.IsNotExist(err) {
		return nil // checkAvailability reports it
	}
	return err
}

// readTraces reads the trace of each node, in the order of the files' names.
func (e *evidence) readTraces() error {
	files, err := osutil.Glob(filepath.Join(e.dir, "trace"), "*.jsonl")
	if err != nil {
		return err
	}
	slices.Sort(files)
	for _, file := range files {
		n, err := readTrace(file)
		if err != nil {
			return err
		}
		e.nodes = append(e.nodes, n)
	}
	return nil
}

func readTrace(file string) (*nodeTrace, error) {
	n := &nodeTrace{name: strings.TrimSuffix(filepath.Base(file), ".jsonl")}
	var process, line int
	err := trace.Read(file, func(r trace.Row) error {
		line++
		if r.Kind == trace.Start {
			process++
		}
		if r.Node != n.name {
			return fmt.Errorf("%s, line %d: a row of node %s", file, line, r.Node)
		}
		allEffects := r.Effects
		r.Effects = slices.DeleteFunc(slices.Clone(r.Effects), invariant.OwnsEffect)
		r.Calls = slices.DeleteFunc(r.Calls, invariant.OwnsCall)
		n.rows = append(n.rows, row{Row: r, line: line, process: process, allEffects: allEffects})
		return nil
	})
	return n, err
}

// defaultIDTTL applies if run.json has no id_ttl_ns.
const defaultIDTTL = 60 * second

// idTTL returns for how long the nodes remember an ID: their limits.id_ttl.
func (e *evidence) idTTL() int64 {
	if e.run.IDTTLNS > 0 {
		return e.run.IDTTLNS
	}
	return defaultIDTTL
}

// maxStaleness returns 2H, the time for which a local denial may miss a change (P3).
func (e *evidence) maxStaleness() int64 { return 2 * e.run.HeartbeatNS }

// alwaysNumbered reports whether the cluster had numbered batches, which make a resent call take
// effect once, throughout the run. One that was founded by an older binary may not have.
func (e *evidence) alwaysNumbered() bool { return e.run.Proxy != nil && !e.run.Proxy.Relayed }
