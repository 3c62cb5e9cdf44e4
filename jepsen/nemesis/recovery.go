package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"limitd/jepsen/lab"
	"limitd/jepsen/workload"
)

// Recovery kills a cluster and rebuilds it from one node, the survivor. The others, the former
// members, then return with their old data. The faults are not in [All], because the checks of
// traces assume that a run has one log.
type Recovery struct {
	*Env
	Binary string                 // limitd, for its subcommands
	Pause  func() (resume func()) // of the clients
}

type recoveryFault struct {
	name     string
	rebuild  func(Recovery) (survivor string, err error) // loses no acknowledged charge
	together bool                                        // the former members start at once
}

var recoveryFaults = []recoveryFault{
	{"recover-singly", Recovery.recoverLongestLog, false},
	{"restore-together", Recovery.restoreBackup, true},
	{"recover-together", Recovery.recoverLongestLog, true},
	{"restore-singly", Recovery.restoreBackup, false},
}

const (
	exitSuperseded = 3
	refuseTime     = 10 * time.Second // for a former member to exit
	loadTime       = time.Second      // in which only the clients act
)

// RecoveryFaults checks a comma-separated list of the faults of [Recovery], or "all", and returns their names.
func RecoveryFaults(list string) ([]string, error) {
	var all []string
	for _, f := range recoveryFaults {
		all = append(all, f.name)
	}
	if list == "all" {
		return all, nil
	}
	names := strings.Split(list, ",")
	for _, name := range names {
		if !slices.Contains(all, name) {
			return nil, fmt.Errorf("there is no recovery fault %q: there are all, %s", name, strings.Join(all, ", "))
		}
	}
	return names, nil
}

// Run injects each of the listed faults once, and repeats them until d has passed. After an
// error, the cluster may not be whole.
func (r Recovery) Run(list string, d time.Duration) error {
	names, err := RecoveryFaults(list)
	if err != nil {
		return err
	}
	for i, end := 0, time.Now().Add(d); i < len(names) || time.Now().Before(end); i++ {
		name := names[i%len(names)]
		r.Env = r.As(name, r.Rand)
		f := recoveryFaults[slices.IndexFunc(recoveryFaults, func(f recoveryFault) bool { return f.name == name })]
		if err := r.inject(f); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (r Recovery) inject(f recoveryFault) error {
	r.wait(context.Background(), loadTime, 2*loadTime)
	survivor, err := f.rebuild(r)
	if err != nil {
		return err
	}
	if err := r.start(survivor); err != nil {
		return err
	}
	err = r.await(settleTime, func() error {
		_, err := r.Ask.Ask(survivor, "CL.THROTTLE", "limitd:ready", "0", "1", "1", "0")
		return err
	})
	if err != nil {
		return fmt.Errorf("the survivor %s does not serve: %w", survivor, err)
	}
	former := slices.DeleteFunc(r.everybody(), func(id string) bool { return id == survivor })
	err = r.during(former, "former members return to "+survivor, func() error { return r.bringBack(former, survivor, f.together) })
	if err != nil {
		return err
	}
	return r.rejoin(former, survivor)
}

// recoverLongestLog kills all nodes under load, and recovers the one that the manual says.
func (r Recovery) recoverLongestLog() (survivor string, err error) {
	if err := r.each(r.Roster.List(), lab.Node.Kill); err != nil {
		return "", err
	}
	var longest []uint64
	for _, id := range r.everybody() {
		n := r.Lab.Node(id)
		out, err := r.limitd("recover", "--data-dir", n.Data(), "--peers", n.Config(), "--json")
		if err != nil {
			return "", err
		}
		var last struct {
			Term  uint64 `json:"last_term"`
			Entry uint64 `json:"last_entry"`
		}
		if err := json.Unmarshal(out, &last); err != nil || last.Entry == 0 {
			return "", fmt.Errorf("limitd recover reports no last entry of %s: %s", id, out)
		}
		if log := []uint64{last.Term, last.Entry}; slices.Compare(log, longest) > 0 {
			survivor, longest = id, log
		}
	}
	n := r.Lab.Node(survivor)
	_, err = r.limitd("recover", "--data-dir", n.Data(), "--peers", n.Config(), "--yes")
	return survivor, err
}

// restoreBackup takes the leader's backup and kills all nodes while the clients pause, and
// restores it on any node.
func (r Recovery) restoreBackup() (survivor string, err error) {
	n := r.Lab.Node(r.some(1)[0])
	backup := fmt.Sprintf("%s-%d.snapshot", n.Data(), r.Recorder.Now())
	resume := r.Pause()
	_, err = r.limitd("snapshot", "save", "--addr", r.Lab.Node(r.leader()).RESP(), "--output", backup)
	err = errors.Join(err, r.each(r.Roster.List(), lab.Node.Kill))
	resume()
	if err != nil {
		return "", err
	}
	if err := r.moveAway(n); err != nil {
		return "", err
	}
	_, err = r.limitd("snapshot", "restore", backup, "--data-dir", n.Data(), "--node", n.ID(), "--config", n.Config())
	return n.ID(), err
}

// bringBack starts the former members with their old data, twice. The second time they cannot
// reach the survivor, so only what they have stored keeps them from electing a leader.
func (r Recovery) bringBack(former []string, survivor string, together bool) error {
	groups := [][]string{former}
	if !together {
		groups = slices.Collect(slices.Chunk(former, 1))
	}
	for _, group := range groups {
		if err := r.startRefused(group, "after "+survivor); err != nil {
			return err
		}
	}
	var cuts []lab.Cut
	for _, id := range former {
		cuts = append(cuts, lab.Cut{From: id, To: survivor}, lab.Cut{From: survivor, To: id})
	}
	if err := errors.Join(r.each(former, lab.Node.Kill), r.Lab.Network().Cut(cuts)); err != nil {
		return err
	}
	err := r.startRefused(former, "again, cut off from "+survivor)
	time.Sleep(loadTime)
	return errors.Join(err, r.each(former, lab.Node.Kill), r.Lab.Network().Cut(nil))
}

// startRefused starts nodes at once, and complains of each that does not exit as superseded.
// Such a node keeps running, so that the history shows what it admits.
func (r Recovery) startRefused(ids []string, when string) error {
	return r.each(ids, func(n lab.Node) error {
		if err := r.start(n.ID()); err != nil {
			return err
		}
		if err := r.await(refuseTime, func() error { return exited(n) }); err != nil {
			r.complain("%s, started with old data %s, still runs after %v", n.ID(), when, refuseTime)
		} else if code, _ := n.Exited(); code != exitSuperseded {
			r.complain("%s, started with old data %s, exited with code %d, not %d: %s", n.ID(), when, code, exitSuperseded, lastLine(n))
		} else if _, err := os.Stat(filepath.Join(n.Data(), "superseded")); err != nil {
			r.complain("%s, started with old data %s, exited without leaving its marker: %v", n.ID(), when, err)
		}
		return nil
	})
}

func exited(n lab.Node) error {
	if n.Running() {
		return fmt.Errorf("%s runs", n.ID())
	}
	return nil
}

// rejoin follows the refusal's advice, and waits until all nodes vote and serve.
func (r Recovery) rejoin(former []string, survivor string) error {
	for _, id := range former {
		n := r.Lab.Node(id)
		if err := r.moveAway(n); err != nil {
			return err
		}
		if err := n.Start(append(r.serve(id), "--join", r.Lab.Node(survivor).RESP())...); err != nil {
			return err
		}
	}
	err := r.await(settleTime, func() error {
		reply, err := r.Ask.Ask(survivor, "RL.CLUSTER", "NODES")
		if err != nil {
			return err
		}
		missing := slices.Clone(former)
		rows, _ := reply.([]any)
		for _, row := range rows {
			if f := named(row); f["raft_id"] != "" && f["role"] != "nonvoter" {
				missing = slices.DeleteFunc(missing, func(id string) bool { return id == f["id"] })
			}
		}
		if len(missing) > 0 {
			return fmt.Errorf("%s does not list %v as voters", survivor, missing)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("the emptied nodes do not rejoin: %w", err)
	}
	return r.Operate()
}

func (r Recovery) moveAway(n lab.Node) error {
	return os.Rename(n.Data(), fmt.Sprintf("%s-%d", n.Data(), r.Recorder.Now()))
}

// limitd runs a subcommand, and returns its standard output.
func (r Recovery) limitd(args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, r.Binary, args...)
	cmd.Env = []string{"LIMITD_PASSWORD=" + workload.Password}
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("limitd %s: %w: %s", strings.Join(args, " "), err, stderr.String())
	}
	return out, nil
}

// await polls try for d, and for longer if the machine does not keep up. It returns the last error.
func (r Recovery) await(d time.Duration, try func() error) error {
	began, late := time.Now(), r.Late()
	for {
		err := try()
		if err == nil || time.Since(began) > d+min(3*(r.Late()-late), lateTime) {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}
