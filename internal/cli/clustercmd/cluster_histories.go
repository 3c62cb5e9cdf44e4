package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"limitd/internal/cli/cmdutil"
)

// conflictAdvice prefers neither side, because the recovery or restore may be the mistake.
const conflictAdvice = "Each history that has a leader admits the full limits. Choose the one to keep, and stop every node of the others. " +
	"Until then, restart no node and keep all data directories. See \"Two clusters serve\" in docs/troubleshooting.md."

// rivals returns the client address, or "", of each node with another history that this node hears, by Raft ID.
func rivals(status cmdutil.Object) map[string]string {
	addrs := map[string]string{}
	for entry := range strings.FieldsSeq(status.Text("conflicts")) {
		raftID, addr, _ := strings.Cut(entry, "@")
		addrs[raftID] = addr
	}
	return addrs
}

// askAll returns the reports of the addresses that answer.
func askAll(ctx context.Context, ask askFunc, addrs []string) []*selfReport {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	reports := make([]*selfReport, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		if addr != "" {
			asking.Go(func() { reports[i], _ = askSelf(ctx, ask, addr) })
		}
	}
	asking.Wait()
	return slices.DeleteFunc(reports, func(r *selfReport) bool { return r == nil })
}

// members returns the Raft IDs in the membership that the node knows.
func (r *selfReport) members() (raftIDs []string) {
	for _, row := range r.nodes {
		if id := row.Text("raft_id"); id != "" {
			raftIDs = append(raftIDs, id)
		}
	}
	return raftIDs
}

func (r *selfReport) hasData() bool { return r.status.Text("cluster_id") != "" && r.members() != nil }

// sharesHistory also compares the members, because two recoveries from one source differ in nothing else.
func (r *selfReport) sharesHistory(o *selfReport) bool {
	if r.status.Text("cluster_id") != o.status.Text("cluster_id") || r.status.Number("generation") != o.status.Number("generation") {
		return false
	}
	return slices.ContainsFunc(r.members(), func(id string) bool { return slices.Contains(o.members(), id) })
}

// describeHistories has a line for each history that the nodes hold or hear of, or none if they agree.
func describeHistories(reports []*selfReport) (lines []string) {
	var histories [][]*selfReport
	answered := map[string]bool{}
	for _, r := range reports {
		if !r.hasData() || answered[r.status.Text("raft_id")] {
			continue
		}
		answered[r.status.Text("raft_id")] = true
		i := slices.IndexFunc(histories, func(h []*selfReport) bool { return slices.ContainsFunc(h, r.sharesHistory) })
		if i < 0 {
			i, histories = len(histories), append(histories, nil)
		}
		histories[i] = append(histories[i], r)
	}
	for _, h := range histories {
		lines = append(lines, describeHistory(h))
	}
	var unasked []string
	for _, r := range reports {
		for raftID := range rivals(r.status) {
			if !answered[raftID] {
				unasked = append(unasked, raftID)
			}
		}
	}
	if slices.Sort(unasked); unasked != nil {
		lines = append(lines, strings.Join(slices.Compact(unasked), ", ")+": another history, heard by peers in the last 10 s; to see it, list its nodes in --addr")
	}
	if len(lines) < 2 {
		return nil
	}
	return lines
}

func describeHistory(nodes []*selfReport) string {
	var ids []string
	leader := "has no leader"
	for _, r := range nodes {
		ids = append(ids, r.status.Text("id"))
		if r.status.Number("ready") == 1 {
			leader = "has a leader"
		}
	}
	slices.Sort(ids)
	first := nodes[0].status
	return fmt.Sprintf("%s: cluster %s, generation %d, %s", strings.Join(ids, ", "), first.Text("cluster_id"), first.Number("generation"), leader)
}
