package clustercmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// diagnosis says whether a cluster has a quorum, and what its operator should do.
type diagnosis struct {
	quorum    bool
	reason    string
	histories []string // if there is more than one
	steps     []string
}

func (d diagnosis) nextStep() string { return strings.Join(d.steps, " ") }

func (d diagnosis) String() string {
	text := "\nQuorum: no. " + d.reason + "\n"
	if d.quorum {
		text = "\nQuorum: yes. " + d.reason + "\n"
	}
	if d.histories != nil {
		text += "Conflict: the nodes hold different histories.\n  " + strings.Join(d.histories, "\n  ") + "\n"
	}
	for _, step := range d.steps {
		text += "Next: " + step + "\n"
	}
	return text
}

// advise adds a step about some nodes, if there are any.
func (d *diagnosis) advise(ids []string, format string) {
	if len(ids) > 0 {
		d.steps = append(d.steps, fmt.Sprintf(format, strings.Join(ids, ", ")))
	}
}

const waitAdvice = "Run `limitd cluster wait`. If that times out, check the log and the peer port of %s."

func diagnose(nodes []surveyed, histories []string) diagnosis {
	d := diagnosis{histories: histories, quorum: slices.ContainsFunc(nodes, surveyed.ready)} // only a leader with a quorum makes a node ready
	var running, down, lost, foreign, behind, low []string
	var downVoters []string
	var voters, runningVoters int
	var zone string    // whose failure would take the quorum with it
	var waiting string // why a node with --discover is in no cluster
	wanted := 0        // the number of voters that the leader keeps
	for _, n := range nodes {
		id, role, status := n.listed.Text("id"), n.listed.Text("role"), n.status(d.quorum)
		if n.own != nil {
			waiting = cmp.Or(waiting, n.own.status.Text("waiting"))
			wanted = max(wanted, int(n.own.status.Number("keeps_voters")))
		}
		if n.ready() {
			zone = cmp.Or(zone, n.own.status.Text("critical_zone"))
		}
		if role == "none" || absentSpare(n.listed) {
			continue
		}
		vote := 1
		if !votes(n.listed) {
			vote = 0
		}
		voters += vote
		switch status {
		case nodeUnreachable:
			down = append(down, id)
			if vote > 0 {
				downVoters = append(downVoters, id)
			}
		case nodeEmpty:
			lost = append(lost, id)
		case nodeForeign:
			foreign = append(foreign, id)
		default:
			running = append(running, id)
			runningVoters += vote
		}
		if status == nodeNotReady {
			behind = append(behind, id)
		}
		if n.diskLow() {
			low = append(low, id)
		}
	}
	needed := voters/2 + 1
	d.reason = fmt.Sprintf("Voters running with their data: %d of %d; needed: %d.", runningVoters, voters, needed)
	switch {
	case histories != nil:
		d.steps = []string{conflictAdvice}
	case voters == 0:
		d.reason = "No node that answered is a member of a cluster."
		d.steps = []string{"For a new cluster, start every listed node. Otherwise pass the client address of a node that has data with --addr."}
		if waiting != "" {
			d.steps = []string{"The node is waiting, because " + waiting + "."}
		}
	case d.quorum && wanted > 0:
		if voters < wanted {
			d.steps = append(d.steps, fmt.Sprintf("Start more nodes: the cluster should have %d voters.", wanted))
		}
		d.advise(slices.Concat(down, lost, foreign), "Start %s, or check the network. A new, empty node takes a missing voter's place by itself.")
		d.advise(behind, waitAdvice)
	case d.quorum:
		d.advise(down, "Start %s, or check the network. Replace a node that is gone for good.")
		d.advise(slices.Concat(lost, foreign), "Replace %s: run `limitd cluster remove ID`, then start the node empty, with --join. With --peers, this is automatic if every node lists its address.")
		d.advise(behind, waitAdvice)
	case len(foreign) > 0: // a second recovery would split the cluster
		d.advise(foreign, "The cluster may have been recovered or replaced. Ask %s with --addr before you change anything.")
	case runningVoters >= needed:
		d.advise(running, "An election takes a few seconds. If this lasts, check the peer ports and credentials of %s.")
	case voters == 1 && len(downVoters) == 1:
		d.advise(downVoters, "Start %s with its data directory. It is the last voter, and may have calls that the other nodes lack. Do not recover another node unless that disk is gone for good.")
	case wanted > 0:
		d.advise(running, "Keep %s running, and save the state to another machine now, with `limitd snapshot save --output FILE`.")
		d.advise(down, "Start %s, or check the network.")
		d.steps = append(d.steps, "Only if most voters have lost their disks, run `limitd cluster recover`.")
	case runningVoters+len(downVoters) >= needed:
		d.advise(down, "Start %s, or check the network. If they run on new addresses, list those in --peers or the configuration file of every node. If their data is gone for good, run `limitd cluster recover`.")
	default:
		d.advise(slices.Concat(running, down), "Too many voters have lost their data. Keep the data of %s: start any of them that is stopped, and then run `limitd cluster recover`.")
	}
	if zone != "" && histories == nil {
		d.steps = append(d.steps, zoneAdvice(zone, wanted > 0))
	}
	d.advise(low, "Free disk space on %s.")
	return d
}

func zoneAdvice(zone string, keepsVoters bool) string {
	risk := fmt.Sprintf("The cluster would lose its quorum with zone %s. ", zone)
	if keepsVoters {
		return risk + "Spread the nodes evenly over three zones. Start the new ones first; the leader then moves the votes."
	}
	return risk + "Spread the voters evenly over three zones. Add each new one before you remove an old one."
}
