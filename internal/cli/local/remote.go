package local

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/config"
)

const maxDelay = 400 * time.Millisecond // a node loses its read lease at half of raft.heartbeat

// Remote describes non-voters behind a simulated distance.
type Remote struct {
	Count  int
	Delays []time.Duration // round trips: one for all, or one for each
}

func (r Remote) check(nodes int) error {
	if r.Count < 0 || r.Count > 9-nodes {
		return fmt.Errorf("--remote %d: a local cluster has at most 9 nodes, including the remote ones", r.Count)
	}
	if r.Count == 0 && len(r.Delays) > 0 {
		return errors.New("--delay needs --remote")
	}
	if len(r.Delays) > 1 && len(r.Delays) != r.Count {
		return fmt.Errorf("--delay needs one duration, or one for each of the %d remote nodes", r.Count)
	}
	for _, d := range r.Delays {
		if d < 0 || d > maxDelay {
			return fmt.Errorf("--delay %v: it must be from 0 to %v", d, maxDelay)
		}
	}
	return nil
}

// addRemote adds the nodes of all that follow the voters. They have their own file, because
// the nodes in cluster.toml found the cluster together.
func (l *local) addRemote(all config.Config, r Remote) error {
	if r.Count == 0 {
		return nil
	}
	file := filepath.Join(l.dir, "remote.toml")
	for i, n := range all.Nodes[len(l.children):] {
		delay := 80 * time.Millisecond
		if len(r.Delays) > 0 {
			delay = r.Delays[i%len(r.Delays)]
		}
		l.children = append(l.children, &child{node: n, file: file, log: filepath.Join(l.dir, n.ID+".log"), joins: all.Nodes[0].RESP, delay: delay})
	}
	l.exited = make(chan *child, len(l.children))
	return osutil.WriteAtomic(file, localFile(all))
}
