package main

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// fakeNodes answers as three members whose states are these words. n1 is asked first.
//
//	ready, leaderless  it has its data
//	low                ready, with a low disk
//	wiped              it has a new data directory
//	recovered          it has been recovered into another cluster
//	hidden             ready, but its client address leads to n1
//	down               nobody hears from it
func fakeNodes(states string) askFunc {
	ids, state := []string{"n1", "n2", "n3"}, map[string]string{}
	for i, word := range strings.Fields(states) {
		state[ids[i]] = word
	}
	flag := map[bool]int64{true: 1}
	return func(_ context.Context, id, what string) ([]object, error) {
		if id == "" || state[id] == "hidden" {
			id = "n1"
		}
		own := state[id]
		raftID, clusterID := id+"-a", "c"
		switch own {
		case "down":
			return nil, errors.New("connection refused")
		case "wiped":
			raftID, clusterID = id+"-b", ""
		case "recovered":
			raftID = id + "-b"
		}
		if what == "STATUS" {
			return []object{{{"id", id}, {"raft_id", raftID}, {"cluster_id", clusterID}, {"ready", flag[own == "ready" || own == "low"]}}}, nil
		}
		var rows []object
		for _, other := range ids {
			listed, role := other+"-a", "voter"
			if own == "wiped" {
				listed, role = "", "none"
			}
			rows = append(rows, object{{"id", other}, {"raft_id", listed}, {"resp", other}, {"role", role},
				{"contact_ms", -flag[state[other] == "down"]}, {"disk_low", flag[other == id && own == "low"]}})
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
		{"leaderless recovered down", "not-ready foreign unreachable", false, "n2 with --addr"},
		{"wiped wiped down", "empty empty unreachable", false, "a node that has data"},
	} {
		nodes, err := survey(t.Context(), fakeNodes(tc.states))
		if err != nil {
			t.Fatal(err)
		}
		d := diagnose(nodes)
		var statuses []string
		for _, n := range nodes {
			statuses = append(statuses, n.columns(d.quorum).text("status"))
		}
		got := strings.Join(statuses, " ")
		if got != tc.statuses || d.quorum != tc.quorum || !strings.Contains(d.nextStep(), tc.step) || tc.step == "" && d.steps != nil {
			t.Errorf("%s: %s%s", tc.states, got, d)
		}
	}
}
