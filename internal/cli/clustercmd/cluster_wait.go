package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
)

const (
	waitPoll  = 200 * time.Millisecond
	waitLevel = 1000 // entries that a member may be behind the node that leads
)

func newClusterWait(c *remote) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait [ID ...]",
		Short: "Wait until all members are caught up and the named nodes are voters",
		Long: `Wait until every member is reachable, knows the leader and has caught up with it,
and until each ID, and each node that is joining as a voter, has its vote. Each member
is queried at its own client address. While a member hears a node with another history
of the cluster, the wait goes on.

Run it after starting a cluster, after adding a node, and between the steps of a
rolling restart.`,
		Example: `  limitd cluster wait
  limitd cluster wait n4 n5 --addr 127.0.0.1:6381
  limitd cluster wait --timeout 5m && systemctl restart limitd`,
		RunE: func(cmd *cobra.Command, ids []string) error {
			err := waitForCluster(cmd.Context(), c.all, ids, timeout)
			if err != nil {
				return err
			}
			if c.JSON {
				return cmdutil.PrintJSON(cmd.OutOrStdout(), map[string]bool{"level": true})
			}
			fmt.Fprintln(cmd.OutOrStdout(), "all members are caught up")
			return nil
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", time.Minute, "give up after `DURATION`, with exit code 2")
	return cmd
}

// all asks the node at addr (empty: the one that --addr names) for a flat reply
// of RL.CLUSTER: one row of STATUS, or the rows of NODES.
func (c *remote) all(ctx context.Context, addr, what string) ([]cmdutil.Object, error) {
	return c.rows(ctx, memberTimeout, addr, what)
}

// rows is all with a timeout.
func (c *remote) rows(ctx context.Context, timeout time.Duration, addr, what string) ([]cmdutil.Object, error) {
	node := c.At(addr)
	node.InConflict = true
	reply, err := node.Call(ctx, timeout, "RL.CLUSTER", what)
	if err != nil {
		return nil, err
	}
	list, ok := reply.([]any)
	if !ok {
		return nil, fmt.Errorf("unexpected reply %v: is this a limitd node of this version?", reply)
	}
	if what == "STATUS" {
		list = []any{reply}
	}
	rows := make([]cmdutil.Object, len(list))
	for i, item := range list {
		if rows[i], err = cmdutil.Pairs(item); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// waitForCluster polls until nothing is missing. ask is remote.all.
func waitForCluster(ctx context.Context, ask func(ctx context.Context, addr, what string) ([]cmdutil.Object, error), ids []string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var missing []string
	for {
		polled := clusterMisses(ctx, ask, ids)
		if len(polled) == 0 {
			return nil
		}
		if len(polled) == 1 && strings.Contains(polled[0], "ERR unknown command") {
			return fmt.Errorf("that server is not limitd, so pass a node's address as --addr: %s", polled[0])
		}
		// A poll that the deadline cut short would blame healthy nodes.
		if deadline, _ := ctx.Deadline(); missing == nil || time.Now().Before(deadline) {
			missing = polled
		}
		select {
		case <-ctx.Done():
			if context.Cause(ctx) != context.DeadlineExceeded {
				return ctx.Err()
			}
			return fmt.Errorf("timed out after %v: %s", timeout, strings.Join(missing, "; "))
		case <-time.After(waitPoll):
		}
	}
}

// clusterMisses says what is not yet as it should be, in words.
func clusterMisses(ctx context.Context, ask func(ctx context.Context, addr, what string) ([]cmdutil.Object, error), ids []string) (missing []string) {
	nodes, err := ask(ctx, "", "NODES")
	if err != nil {
		return []string{err.Error()}
	}
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n cmdutil.Object) bool { return n.Text("role") == "none" || absentSpare(n) })
	isMember := func(id string) bool {
		return slices.ContainsFunc(nodes, func(n cmdutil.Object) bool { return n.Text("id") == id })
	}
	statuses, errs := make([]cmdutil.Object, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup // all at once, so that a dead machine does not use up the others' time
	for i, n := range nodes {
		asking.Go(func() { statuses[i], errs[i] = askMember(ctx, ask, n) })
	}
	asking.Wait()
	applied := func(i int) int64 { return statuses[i].Number("applied_index") }
	leader := slices.IndexFunc(nodes, func(n cmdutil.Object) bool { return n.Text("role") == "leader" })
	for i, n := range nodes {
		id := n.Text("id")
		if !votes(n) && slices.Contains(ids, id) {
			missing = append(missing, id+" is not a voter yet")
		}
		if errs[i] != nil {
			missing = append(missing, fmt.Sprintf("%s: %v", id, errs[i]))
		} else if leader >= 0 && applied(i)+waitLevel < applied(leader) {
			missing = append(missing, fmt.Sprintf("%s is %d entries behind", id, applied(leader)-applied(i)))
		}
		// A node that is being replaced is no member for a moment. Restarting the next one then could cost the quorum.
		for applicant := range strings.FieldsSeq(statuses[i].Text("applicants")) {
			if !isMember(applicant) {
				missing = append(missing, applicant+" is still joining")
			}
		}
	}
	if leader < 0 || (errs[leader] != nil && !errors.Is(errs[leader], errConflict)) {
		missing = append(missing, "no leader is known")
	}
	for _, id := range ids {
		if !isMember(id) {
			missing = append(missing, id+" is not a member")
		}
	}
	return missing
}

// absentSpare reports whether a row of NODES is a spare that needs no attention, because the leader will remove it.
func absentSpare(row cmdutil.Object) bool { return row.Text("role") == "spare" && !heardLately(row) }

func votes(row cmdutil.Object) bool {
	return row.Text("role") == "leader" || row.Text("role") == "voter"
}

var errConflict = errors.New("it hears nodes with another history")

// askMember returns a member's own status, or why it is not ready.
func askMember(ctx context.Context, ask func(ctx context.Context, addr, what string) ([]cmdutil.Object, error), member cmdutil.Object) (cmdutil.Object, error) {
	addr := member.Text("resp")
	if addr == "" {
		return nil, errors.New("its client address is not known yet")
	}
	status, err := ask(ctx, addr, "STATUS")
	if err != nil {
		return nil, err
	}
	if heard := rivals(status[0]); len(heard) > 0 {
		return nil, fmt.Errorf("%w (%s): run `limitd cluster nodes`", errConflict, strings.Join(slices.Sorted(maps.Keys(heard)), ", "))
	}
	if status[0].Text("id") == member.Text("id") && status[0].Text("raft_id") != member.Text("raft_id") {
		return nil, errors.New("a node with another data directory answers in its place")
	}
	if status[0].Number("ready") != 1 {
		return nil, errors.New("it is not ready")
	}
	if status[0].Number("wants_vote") == 1 {
		return nil, errors.New("it is waiting for its vote")
	}
	return status[0], nil
}
