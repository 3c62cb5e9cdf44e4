package cluster

import (
	"errors"
	"io"
	"os"
	"time"
)

// Change makes the change and returns when it is committed, on whatever node it is
// asked for: the leader makes it. A change that is made already is no error. An
// error says why nothing was changed, or that it is not known and how to see.
//
// Leaders change and transfers end, so a change is tried again until it is done or
// refused, for about 10 s. A transfer is done when another node leads than at first.
func (n *Node) Change(c Change) error { return n.members.Change(c) }

// Transfer hands the leadership to the node with this id, or to any voter that is
// caught up if id is "". A node that does not lead asks the leader to.
func (n *Node) Transfer(id string) error { return n.Change(Change{Op: ChangeTransfer, ID: id}) }

// FoundingWait is what Start of this node takes longer, once in its life, because it
// is about to found a cluster of one; 0: it founds none. Ask before Start.
func (n *Node) FoundingWait() time.Duration {
	if len(n.cfg.Members) > 1 || n.cfg.Join != nil || n.cfg.Discover != nil || n.members.Joins() || !n.replica.Empty() {
		return 0
	}
	return n.cfg.FoundingWait
}

// Init starts a cluster of the nodes that Config.Discover leads to. Its state is that
// of backup, or empty if that is nil. Init does not wait for a leader. An error that wraps
// [ErrNotNow] says which nodes are missing.
func (n *Node) Init(backup io.ReadSeeker) error { return n.InitWith(InitOptions{Backup: backup}) }

// InitWith is Init with options.
func (n *Node) InitWith(o InitOptions) error { return n.members.InitWith(o) }

// CreateUpload returns a file for the backup that [Node.Init] is to get. It disappears when it is closed.
func (n *Node) CreateUpload() (*os.File, error) {
	if err := n.members.CheckFounder(); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(n.cfg.DataDir, ".upload")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Retire begins an orderly stop. From now on the node is given neither a vote nor, while another
// voter stays, leadership. If the cluster keeps a number of voters, Retire waits for up to Config.StopTimeout
// while the leader moves the votes of stopping nodes to spares. The node serves meanwhile.
func (n *Node) Retire() { n.members.Retire() }

// TryRetire is Retire, and reports whether the cluster can go on without this node.
func (n *Node) TryRetire() bool { return n.members.Retire() }

// PlanRecovery asks all nodes, and changes nothing. An error says why there must be no recovery.
func (n *Node) PlanRecovery() (RecoveryPlan, error) { return n.members.PlanRecovery() }

// Recover starts a recovery, and does not wait for its end. lost must have all of the plan's Lost.
func (n *Node) Recover(lost []string) (RecoveryPlan, error) { return n.members.Recover(lost) }
