package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
)

const (
	// unreachableAfterMS spans three of the status requests that nodes send each other.
	unreachableAfterMS = 3000
	memberTimeout      = 2 * time.Second
)

func newClusterNodes(c *remote) *cobra.Command {
	return &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes, and say whether there is a quorum",
		Long: `List the nodes with their roles, and ask each of them for its status:

  ok           it serves clients
  low-disk     it is below limits.min_free_disk
  not-ready    it runs, but is loading, catching up or has no leader
  empty        it runs without data
  foreign      its data is not that of this member
  unreachable  it does not answer, and its peers have not heard from it for 3s

LAG_MS bounds how old a node's copy of the state is; -1 is unknown.

Whether there is a quorum, and what to do next, is printed to standard error. So are
the histories, if the members or the addresses of --addr hold more than one, as after
a mistaken recovery. With --json, every row has all of these. The exit code is 0 even without a quorum.`,
		Example: `  limitd cluster nodes
  limitd cluster nodes --json | jq -r '.[] | select(.role=="leader").id'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			addrs, err := client.Hosts(cmp.Or(c.Addr, os.Getenv(client.EnvAddr)))
			if err != nil {
				return err
			}
			members, histories, err := surveyAll(cmd.Context(), addrs, func(ctx context.Context, addr, what string) ([]cmdutil.Object, error) {
				return c.rows(ctx, client.Timeout, addr, what)
			})
			if err != nil {
				return err
			}
			d := diagnose(members, histories)
			zoned := slices.ContainsFunc(members, func(m surveyed) bool { return m.listed.Text("zone") != "" })
			rows := make([]cmdutil.Object, len(members))
			for i, m := range members {
				rows[i] = m.columns(d.quorum)
				if zoned {
					rows[i] = append(rows[i], cmdutil.Pair{Name: "zone", Value: m.listed.Text("zone")})
				}
				if c.JSON {
					rows[i] = append(rows[i], cmdutil.Pair{Name: "answered", Value: m.own != nil}, cmdutil.Pair{Name: "disk_low", Value: m.diskLow()},
						cmdutil.Pair{Name: "quorum", Value: d.quorum},
						cmdutil.Pair{Name: "next_step", Value: d.nextStep()},
						cmdutil.Pair{Name: "conflict", Value: strings.Join(histories, "; ")})
				}
			}
			if c.JSON {
				return cmdutil.PrintJSON(cmd.OutOrStdout(), rows)
			}
			if err := cmdutil.PrintTable(cmd.OutOrStdout(), rows); err != nil {
				return err
			}
			fmt.Fprint(cmd.ErrOrStderr(), d)
			return nil
		},
	}
}

// askFunc is remote.all.
type askFunc func(ctx context.Context, addr, what string) ([]cmdutil.Object, error)

// selfReport is what a node answers to RL.CLUSTER STATUS and RL.CLUSTER NODES.
type selfReport struct {
	status cmdutil.Object
	nodes  []cmdutil.Object
}

func askSelf(ctx context.Context, ask askFunc, addr string) (*selfReport, error) {
	nodes, err := ask(ctx, addr, "NODES")
	if err != nil {
		return nil, err
	}
	status, err := ask(ctx, addr, "STATUS")
	if err != nil {
		return nil, err
	}
	return &selfReport{status[0], nodes}, nil
}

// row returns the node's own row, or nil if it is not in the membership that it knows.
func (r *selfReport) row() cmdutil.Object {
	for _, n := range r.nodes {
		if n.Text("raft_id") == r.status.Text("raft_id") {
			return n
		}
	}
	return nil
}

// surveyAll is survey, and compares the members with the nodes at addrs and with the rivals that any of them hears.
func surveyAll(ctx context.Context, addrs []string, ask askFunc) (members []surveyed, histories []string, err error) {
	given := make(chan []*selfReport, 1)
	go func() { given <- askAll(ctx, ask, addrs) }()
	if members, err = survey(ctx, ask); err != nil {
		return nil, nil, err
	}
	var reports []*selfReport
	for _, m := range members {
		if m.own != nil {
			reports = append(reports, m.own)
		}
	}
	reports = append(reports, <-given...)
	heard := map[string]string{}
	for _, r := range reports {
		for raftID, addr := range rivals(r.status) {
			heard[raftID] = cmp.Or(addr, heard[raftID])
		}
	}
	reports = append(reports, askAll(ctx, ask, slices.Sorted(maps.Values(heard)))...)
	histories = describeHistories(reports)
	for i, m := range members {
		members[i].displaced = histories != nil && m.hasNamesake(reports, heard)
	}
	return members, histories, nil
}

// hasNamesake reports whether a node with other data runs under the member's name.
func (m surveyed) hasNamesake(reports []*selfReport, rivals map[string]string) bool {
	raftIDs := slices.Collect(maps.Keys(rivals))
	for _, r := range reports {
		if r.hasData() {
			raftIDs = append(raftIDs, r.status.Text("raft_id"))
		}
	}
	return slices.ContainsFunc(raftIDs, func(id string) bool {
		return id != m.listed.Text("raft_id") && id[:max(strings.LastIndex(id, "-"), 0)] == m.listed.Text("id")
	})
}

// survey lists the nodes and asks each of them. A node without data knows no members, and one that
// was stopped may know outdated ones. The list then comes from the member that knows the newest.
func survey(ctx context.Context, ask askFunc) ([]surveyed, error) {
	first, err := askSelf(ctx, ask, "")
	if err != nil {
		return nil, err
	}
	members := askEach(ctx, ask, first, first)
	best := first
	for _, m := range members {
		if m.own != nil && m.own.knowsMoreThan(best) {
			best = m.own
		}
	}
	if best == first {
		return members, nil
	}
	return askEach(ctx, ask, best, first), nil
}

// knowsMoreThan reports whether r has the better list of members.
func (r *selfReport) knowsMoreThan(other *selfReport) bool {
	if r.row() == nil || other.row() == nil {
		return r.row() != nil
	}
	a, b := r.status, other.status
	if b.Number("ready") == 1 || a.Text("cluster_id") != b.Text("cluster_id") || a.Number("generation") != b.Number("generation") {
		return false
	}
	return cmp.Or(cmp.Compare(a.Number("config_index"), b.Number("config_index")), cmp.Compare(a.Number("term"), b.Number("term"))) > 0
}

// askEach asks the nodes that lister knows, except for lister and first, which have answered.
func askEach(ctx context.Context, ask askFunc, lister, first *selfReport) []surveyed {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	members := make([]surveyed, len(lister.nodes))
	var asking sync.WaitGroup
	for i, row := range lister.nodes {
		m := &members[i]
		m.listed = row
		switch id := row.Text("id"); {
		case id == lister.status.Text("id"):
			m.own = lister
		case id == first.status.Text("id") && (first.status.Text("raft_id") == row.Text("raft_id") || !heardLately(row)): // else a namesake
			m.own = first
		case row.Text("resp") != "":
			asking.Go(func() {
				// From here, a loopback address may lead to another node.
				if own, err := askSelf(ctx, ask, row.Text("resp")); err == nil && own.status.Text("id") == id {
					m.own = own
				}
			})
		}
	}
	asking.Wait()
	return members
}

func heardLately(row cmdutil.Object) bool {
	contact := row.Number("contact_ms")
	return contact >= 0 && contact <= unreachableAfterMS
}

// surveyed is one node as a member lists it, and as it describes itself.
type surveyed struct {
	listed    cmdutil.Object
	own       *selfReport // nil: no answer at its client address
	displaced bool        // a node of another history runs under its name
}

// The values of the status column.
const (
	nodeOK          = "ok"
	nodeLowDisk     = "low-disk"
	nodeNotReady    = "not-ready"
	nodeEmpty       = "empty"
	nodeForeign     = "foreign"
	nodeUnreachable = "unreachable"
)

// isItself reports whether the node answered with the Raft ID that it is listed under.
func (m surveyed) isItself() bool {
	return m.own != nil && m.own.status.Text("raft_id") == m.listed.Text("raft_id")
}

func (m surveyed) ready() bool { return m.isItself() && m.own.status.Number("ready") == 1 }

func (m surveyed) diskLow() bool {
	return m.listed.Number("disk_low") == 1 || m.own != nil && m.own.row().Number("disk_low") == 1
}

// status relies on the lister where the node's client address is out of reach from here.
func (m surveyed) status(quorum bool) string {
	switch {
	case m.own != nil && !m.isItself() && m.own.row() == nil && m.own.status.Text("cluster_id") == "":
		return nodeEmpty
	case m.own != nil && !m.isItself():
		return nodeForeign
	case m.own == nil && m.displaced && !heardLately(m.listed):
		return nodeForeign
	case m.own == nil && m.listed.Number("data_lost") == 1:
		return nodeEmpty
	case m.own == nil && !heardLately(m.listed):
		return nodeUnreachable
	case !quorum || m.own != nil && !m.ready():
		return nodeNotReady
	case m.diskLow():
		return nodeLowDisk
	}
	return nodeOK
}

// columns returns the node's row of the table.
func (m surveyed) columns(quorum bool) (row cmdutil.Object) {
	for _, p := range m.listed {
		switch {
		case p.Name == "disk_low", p.Name == "data_lost": // part of the status
			continue
		case p.Name == "zone": // the last column, if there are zones
			continue
		case p.Name == "applied" && m.own != nil:
			p.Value = m.own.status.Number("applied_index")
		}
		row = append(row, p)
	}
	lag := int64(-1)
	if m.own != nil && m.own.status.Get("lag_ms") != nil {
		lag = m.own.status.Number("lag_ms")
	}
	return append(row, cmdutil.Pair{Name: "lag_ms", Value: lag}, cmdutil.Pair{Name: "status", Value: m.status(quorum)})
}
