package clustercmd

import (
	"context"
	"errors"
	"strings"
	"testing"

	"limitd/internal/cli/cmdutil"
)

// fakeNodes answers as three members whose states are these words. n1 is asked first.
//
//	ready, leaderless  it has its data
//	low                ready, with a low disk
//	wiped              it has a new data directory
//	recovered          it has been recovered into another cluster
//	rival              n2 only: it was recovered, and only its peers hear it
//	hidden             ready, but its client address leads to n1
//	down               nobody hears from it
func fakeNodes(states string) askFunc {
	ids, state := []string{"n1", "n2", "n3"}, map[string]string{}
	for i, word := range strings.Fields(states) {
		state[ids[i]] = word
	}
	flag := map[bool]int64{true: 1}
	return func(_ context.Context, id, what string) ([]cmdutil.Object, error) {
		if id == "" || state[id] == "hidden" {
			id = "n1"
		}
		own := state[id]
		raftID, clusterID, conflicts := id+"-a", "c", ""
		if state["n2"] == "rival" {
			conflicts = "n2-b@"
		}
		switch own {
		case "down", "rival":
			return nil, errors.New("connection refused")
		case "wiped":
			raftID, clusterID = id+"-b", ""
		case "recovered":
			raftID = id + "-b"
		}
		if what == "STATUS" {
			return []cmdutil.Object{{
				{Name: "id", Value: id},
				{Name: "raft_id", Value: raftID},
				{Name: "cluster_id", Value: clusterID},
				{Name: "conflicts", Value: conflicts},
				{Name: "ready", Value: flag[own == "ready" || own == "low" || own == "recovered"]},
			}}, nil
		}
		var rows []cmdutil.Object
		for _, other := range ids {
			listed, role := other+"-a", "voter"
			if own == "wiped" || own == "recovered" {
				listed, role = "", "none"
			}
			if own == "recovered" && other == id {
				listed, role = raftID, "leader"
			}
			rows = append(rows, cmdutil.Object{{Name: "id", Value: other}, {Name: "raft_id", Value: listed}, {Name: "resp", Value: other}, {Name: "role", Value: role},
				{Name: "contact_ms", Value: -flag[state[other] == "down" || state[other] == "rival"]},
				{Name: "disk_low", Value: flag[other == id && own == "low"]}})
		}
		return rows, nil
	}
}

func TestClusterNodesDiagnosis(t *testing.T) {
	for _, tc := range []struct {
		states, statuses string
		quorum           bool
		step             string
	}{
		{"ready ready ready", "ok ok ok", true, ""},
		{"ready hidden hidden", "ok ok ok", true, ""},
		{"ready low ready", "ok low-disk ok", true, "Free disk space on n2."},
		{"ready ready down", "ok ok unreachable", true, "Start n3,"},
		{"leaderless ready ready", "not-ready ok ok", true, "peer port of n1."},
		{"wiped ready ready", "empty ok ok", true, "Replace n1:"},
		{"leaderless leaderless down", "not-ready not-ready unreachable", false, "credentials of n1, n2."},
		{"leaderless wiped down", "not-ready empty unreachable", false, "Start n3,"},
		{"wiped wiped leaderless", "empty empty not-ready", false, "Keep the data of n3:"},
		{"leaderless wiped wiped", "not-ready empty empty", false, "Keep the data of n1:"},
		{"leaderless recovered down", "not-ready foreign unreachable", false, "keep all data directories"},
		{"ready recovered ready", "ok foreign ok", true, "keep all data directories"},
		{"ready rival ready", "ok foreign ok", true, "keep all data directories"},
		{"leaderless rival wiped", "not-ready foreign empty", false, "keep all data directories"},
		{"recovered recovered down", "ok foreign unreachable", true, "keep all data directories"},
		{"wiped wiped down", "empty empty unreachable", false, "a node that has data"},
	} {
		nodes, histories, err := surveyAll(t.Context(), nil, fakeNodes(tc.states))
		if err != nil {
			t.Fatal(err)
		}
		d := diagnose(nodes, histories)
		var statuses []string
		for _, n := range nodes {
			statuses = append(statuses, n.columns(d.quorum).Text("status"))
		}
		got := strings.Join(statuses, " ")
		if got != tc.statuses || d.quorum != tc.quorum || !strings.Contains(d.nextStep(), tc.step) || tc.step == "" && d.steps != nil {
			t.Errorf("%s: %s%s", tc.states, got, d)
		}
	}
}

// n1 has stopped first, and n2 after it had left n3 as the only voter.
func TestDiagnosisNamesTheLastVoter(t *testing.T) {
	nodes, err := survey(t.Context(), func(ctx context.Context, id, what string) ([]cmdutil.Object, error) {
		rows, err := fakeNodes("leaderless leaderless down")(ctx, id, what)
		if id == "n2" && what == "STATUS" {
			rows[0] = append(rows[0], cmdutil.Pair{Name: "config_index", Value: int64(9)})
		} else if id == "n2" {
			rows[0][3].Value, rows[1][3].Value = "nonvoter", "nonvoter"
		}
		return rows, err
	})
	got := diagnose(nodes, nil).String()
	for _, want := range []string{"0 of 1", "Start n3 with its data", "Do not recover"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %s%v", want, got, err)
		}
	}
}

func TestDiagnosisWarnsOfACriticalZone(t *testing.T) {
	nodes, _ := survey(t.Context(), fakeNodes("ready ready ready"))
	nodes[1].own.status = append(nodes[1].own.status, cmdutil.Pair{Name: "critical_zone", Value: "a"})
	if got := diagnose(nodes, nil).nextStep(); !strings.Contains(got, "lose its quorum with zone a.") {
		t.Error(got)
	}
}
