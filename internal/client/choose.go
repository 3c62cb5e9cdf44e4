package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// withSession runs use on the first node that has a leader. If none has, it tries those that
// answered, beginning with the one that has applied most.
func (c Client) withSession(ctx context.Context, use func(*session) error) error {
	all, err := c.endpoints()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrConnect, err)
	}
	config, secure, err := c.TLSConfig()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrConnect, err)
	}
	for i := range all {
		all[i].tls = all[i].tls || secure
	}
	v := visitor{config: config, use: use, needsLeader: !c.AnyState, needsOneHistory: !c.AnyState && !c.InConflict}
	if c.Addr+c.host+os.Getenv(EnvAddr) == "" {
		return v.firstThatAccepts(ctx, all)
	}
	if len(all) == 1 {
		all = all[0].nodes(ctx)
	}
	if len(all) == 1 {
		return v.only(ctx, all[0])
	}
	if c.preferred != nil {
		all = slices.Insert(all, 0, *c.preferred)
	}
	return v.best(ctx, all)
}

// visitor runs one operation on a node.
type visitor struct {
	config *tls.Config
	use    func(*session) error

	needsLeader, needsOneHistory bool // when choosing among several nodes
}

func (v visitor) visit(ctx context.Context, e endpoint, use func(*session) error) error {
	s, err := dial(ctx, e, v.config)
	if err != nil {
		return err
	}
	err = use(s)
	if !s.kept {
		s.close()
	}
	return err
}

// firstThatAccepts is for the default addresses, which belong to different clusters.
func (v visitor) firstThatAccepts(ctx context.Context, all []endpoint) error {
	for _, e := range all {
		if err := v.visit(ctx, e, v.use); !refused(err) {
			return err
		}
	}
	return fmt.Errorf("%w to %s: start a node with `limitd serve`, or pass --addr", ErrConnect, strings.ReplaceAll(defaultAddrs, ",", " or "))
}

// only waits briefly for a node that may be starting.
func (v visitor) only(ctx context.Context, e endpoint) error {
	err := v.visit(ctx, e, v.use)
	for try := 1; try < 5 && refused(err); try++ {
		time.Sleep(100 * time.Millisecond)
		err = v.visit(ctx, e, v.use)
	}
	return err
}

// ErrConflict follows the name of a node in an error, if a command was not sent because the choice of a node would choose a history.
var ErrConflict = errors.New("hears nodes with another history of the cluster, so nothing was done: run `limitd cluster nodes`, or give the one address that you mean")

var errNoLeader = errors.New("no leader")

func (v visitor) best(ctx context.Context, all []endpoint) error {
	type leaderless struct {
		endpoint
		applied int64
	}
	var later []leaderless
	var errs []error
	for i := 0; i < len(all); i++ {
		all = slices.Replace(all, i, i+1, all[i].nodes(ctx)...) // only now, because a lookup may be slow
		e := all[i]
		lastChoice := i == len(all)-1 && len(later) == 0
		err := v.visit(ctx, e, func(s *session) error {
			timeout := probeTimeout
			if lastChoice {
				timeout = Timeout
			}
			st, err := s.status(ctx, timeout)
			if st.conflict && v.needsOneHistory {
				return fmt.Errorf("%s %w", s.host, ErrConflict)
			}
			if lastChoice && (err == nil || errorCode(err) != "") { // the command's own error says more
				return v.use(s)
			}
			if err != nil && !errors.Is(err, ErrConnect) {
				return fmt.Errorf("%w to %w", ErrConnect, err)
			}
			if err != nil {
				return err
			}
			if st.leaderless && v.needsLeader {
				later = append(later, leaderless{e, st.applied})
				return errNoLeader
			}
			return v.use(s)
		})
		if err == errNoLeader {
			continue
		}
		if !hasNotRun(err) || ctx.Err() != nil { // the other nodes are not to blame for a deadline
			return err
		}
		errs = append(errs, err)
	}
	slices.SortStableFunc(later, func(a, b leaderless) int { return cmp.Compare(b.applied, a.applied) })
	for _, node := range later {
		err := v.visit(ctx, node.endpoint, v.use)
		if !hasNotRun(err) || ctx.Err() != nil {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func refused(err error) bool {
	return errors.Is(err, ErrConnect) && errors.Is(err, syscall.ECONNREFUSED)
}

// hasNotRun reports whether a command failed so early that another node may be asked.
func hasNotRun(err error) bool {
	code := errorCode(err)
	return errors.Is(err, ErrConnect) || code == "CLUSTERDOWN" || code == "LOADING"
}

func errorCode(err error) string {
	reply, _ := ErrorReply(err)
	code, _, _ := strings.Cut(reply, " ")
	return code
}

// nodeStatus is the part of RL.CLUSTER STATUS that tells how current a node is.
type nodeStatus struct {
	leaderless bool
	conflict   bool // it hears another history
	applied    int64
	lag        time.Duration // not positive: unknown
}

// status takes a server that does not know the command, such as Redis, to have a leader.
func (s *session) status(ctx context.Context, timeout time.Duration) (st nodeStatus, err error) {
	reply, err := s.call(ctx, timeout, "RL.CLUSTER", "STATUS")
	if code := errorCode(err); code == "ERR" || code == "NOPERM" {
		return st, nil
	}
	fields, _ := reply.([]any)
	for i := 0; i+1 < len(fields); i += 2 {
		n, _ := fields[i+1].(int64)
		switch fields[i] {
		case "ready":
			st.leaderless = n == 0
		case "conflicts":
			st.conflict = fields[i+1] != ""
		case "applied_index":
			st.applied = n
		case "lag_ms":
			st.lag = time.Duration(n) * time.Millisecond
		}
	}
	return st, err
}
