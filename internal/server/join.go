package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"limitd/cluster"
	"limitd/internal/base/shards"
	"limitd/internal/client"
	"limitd/internal/config"
)

const (
	joinTimeout = 15 * time.Second // the member that is asked tries by itself for about 10 s
	joinRemind  = 10 * time.Second // between two lines of the log about a cluster that does not answer

	identifyTimeout = 2 * time.Second // for which checkSameCluster can delay a start
)

// Join says how a node with an empty data directory comes into a running
// cluster. The zero value: it does not ask.
//
// A node with a certificate uses TLS for --join, and verifies the member with --tls-ca or the
// system's CAs. If the member requires a client certificate, the node presents its own, which must
// allow client authentication. To join through a plaintext member, use --join redis://HOST:PORT.
type Join struct {
	Member   string // address for clients of any member
	NonVoter bool
}

// joiner asks for a node, at one member, to be taken in.
type joiner struct {
	member client.Client
	peer   string // where the node waits
	data   string // its data directory
	log    *slog.Logger
	remind time.Duration
	said   time.Time // when the log was told last why it goes on waiting
}

// ask asks once. An error that wraps cluster.ErrJoinRefused says why there is no
// use in asking again; any other one passes: the member is not there or not ready,
// or the cluster has no leader just now.
func (j *joiner) ask(ctx context.Context, raftID string, nonVoter bool) error {
	call := []any{"RL.CLUSTER", "JOIN", raftID, j.peer}
	if nonVoter {
		call = append(call, "NONVOTER")
	}
	_, err := j.member.Call(ctx, joinTimeout, call...)
	if err = judgeJoin(err); err == nil || errors.Is(err, cluster.ErrJoinRefused) || ctx.Err() != nil {
		return err
	}
	if now := time.Now(); now.Sub(j.said) >= j.remind {
		j.said = now
		j.log.Info("cannot join the cluster yet; retrying", "through", client.Redact(j.member.Addr), "reason", err)
	}
	return err
}

// judgeJoin tells the answers that are final from those that pass.
func judgeJoin(err error) error {
	reply, replied := client.ErrorReply(err)
	if !replied {
		return err // none, or the connection
	}
	code, reason, _ := strings.Cut(reply, " ")
	switch code {
	case "CLUSTERDOWN", "TRYAGAIN", "LOADING":
		return err
	case "ERR":
		if strings.HasPrefix(reason, "max number of clients") {
			return err
		}
	case "NOAUTH", "WRONGPASS", "NOPERM":
		reason = reply + ": configure the cluster's requirepass or an admin user on this node, or set " + client.EnvUser + " and " + client.EnvPassword
	default:
		reason = reply
	}
	return fmt.Errorf("%w: %s", cluster.ErrJoinRefused, reason)
}

var errOwnCluster = errors.New("this node is a cluster of its own")

// foundedAlone reports whether a node is the only member of a cluster that was never restored or recovered.
// That is what a new node becomes if it starts once without --join.
func foundedAlone(st cluster.Status, nodes []cluster.NodeInfo) bool {
	for _, n := range nodes {
		if n.RaftID != "" && n.RaftID != st.RaftID {
			return false
		}
	}
	return onlyVoter(st) && st.ClusterID != "" && st.Generation <= 1 && st.Source == ""
}

// checkSameCluster returns an error if --join leads to the leader of an unrelated cluster. A member that
// does not answer proves nothing, because the first node of a cluster may name one that has yet to join.
func (j *joiner) checkSameCluster(own string) error {
	ctx, cancel := context.WithTimeout(context.Background(), identifyTimeout)
	defer cancel()
	var other shards.Info
	reply, err := j.member.Call(ctx, identifyTimeout, "RL.SHARD", "GET") // only a leader answers it
	if err == nil {
		err = json.Unmarshal(fmt.Append(nil, reply), &other)
	}
	through := client.Redact(j.member.Addr)
	if err != nil {
		j.log.Warn("starting as a cluster of one, because the cluster at --join cannot be identified", "through", through, "reason", err)
		return nil
	}
	if other.Cluster == own || other.Source == own {
		return nil
	}
	return fmt.Errorf("%w (%s), but --join %s leads to the cluster %s, so each would admit the full limits. "+
		"To join that one, move %s aside and start again. To keep this node's data instead, remove --join",
		errOwnCluster, own, through, other.Cluster, j.data)
}

// Check says what is wrong with --join for this node.
func (j Join) Check(cfg config.Config, self config.Node) error {
	hosts, err := client.Hosts(j.Member)
	if err != nil {
		return fmt.Errorf("--join: %w", err)
	}
	for _, host := range hosts {
		if err := (Join{Member: host}).checkHost(cfg, self); err != nil {
			return err
		}
	}
	return nil
}

func (j Join) checkHost(cfg config.Config, self config.Node) error {
	if _, err := config.CheckAddress(j.Member); err != nil {
		return fmt.Errorf("--join: %w: give the client address of any member", err)
	}
	if j.Member == self.RESP || j.Member == self.Peer {
		return fmt.Errorf("--join %s: that is this node's own address: give the client address of a member", j.Member)
	}
	for _, n := range cfg.Nodes {
		if n := n.Member(); j.Member == n.Peer {
			return fmt.Errorf("--join %s: that is the peer address of %s: give its client address, %s", j.Member, n.ID, n.Resp)
		}
	}
	return nil
}
