// Package shardctl is limitd shard. Shards never talk to each other, so it carries the map and the moving keys
// between them. It keeps no state: the map says how far a split has come.
package shardctl

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"limitd/internal/base/shards"
	"limitd/internal/client"
	"limitd/internal/request"
)

// callTimeout bounds one command, after which a split tries another node.
const callTimeout = 5 * time.Second

// Cluster is all shards, as one command reaches them.
type Cluster struct {
	given client.Client // leads to one shard, and has the credentials for all

	opened      time.Time
	sourceEpoch int64 // plus the time since opened, the clock of a split's source as if it had had no failover

	mu    sync.Mutex
	conns map[string]*conn
}

type conn struct {
	sync.Mutex
	client.Conn
}

// givenAddr stands for --addr where a shard's address is expected.
const givenAddr = ""

// Open returns the cluster without connecting to it.
func Open(given client.Client) *Cluster {
	given.OwnName = true
	return &Cluster{given: given, opened: time.Now(), conns: map[string]*conn{}}
}

// call sends a command to the shard at an address. The connection stays open, so that a pause needs no handshake.
func (c *Cluster) call(ctx context.Context, addr string, args ...any) (any, error) {
	c.mu.Lock()
	if c.conns[addr] == nil {
		c.conns[addr] = &conn{Conn: client.Conn{Client: c.given.At(addr)}}
	}
	to := c.conns[addr]
	c.mu.Unlock()
	to.Lock()
	defer to.Unlock()
	reply, err := to.Call(ctx, callTimeout, args...)
	text, replied := client.ErrorReply(err)
	code, _, _ := strings.Cut(text, " ")
	if err != nil && (!replied || slices.Contains([]string{"TRYAGAIN", "CLUSTERDOWN", "INDOUBT", "LOADING", "BUSY"}, code)) {
		err = transient{err}
	}
	return reply, err
}

// transient is an error that a failover can cause.
type transient struct{ error }

func (e transient) Unwrap() error { return e.error }

func (c *Cluster) info(ctx context.Context, addr string) (info shards.Info, err error) {
	reply, err := c.call(ctx, addr, "RL.SHARD", "GET")
	if err == nil {
		err = json.Unmarshal(fmt.Append(nil, reply), &info)
	}
	return info, err
}

// shardInfo is info for a shard, and fails unless its address leads to the cluster that the map names.
func (c *Cluster) shardInfo(ctx context.Context, m *shards.Map, shard int) (shards.Info, error) {
	info, err := c.info(ctx, m.Shards[shard].Addr)
	if err != nil {
		return info, fmt.Errorf("shard %d: %w", shard, err)
	}
	if info.Cluster != m.Shards[shard].Cluster {
		return info, fmt.Errorf("shard %d is not the cluster that the map names; after a restore or a recovery, run limitd shard repair", shard)
	}
	return info, nil
}

var (
	errNotSharded = errors.New("the cluster is not sharded. If it replaces a shard, run limitd shard repair with another shard as --addr; otherwise see limitd shard enable")
	errCopy       = errors.New("--addr is a copy of a shard, and the map's address leads elsewhere; if it is to replace that shard, see limitd shard repair --moved")
)

// own describes the shard at --addr.
func (c *Cluster) own(ctx context.Context) (shards.Info, error) {
	info, err := c.info(ctx, givenAddr)
	if err == nil && info.State == nil {
		err = errNotSharded
	}
	return info, err
}

// set stores a map in one of its shards.
func (c *Cluster) set(ctx context.Context, m *shards.Map, shard int, ifVersion int64) error {
	text, err := json.Marshal(m)
	if err == nil {
		_, err = c.call(ctx, m.Shards[shard].Addr, "RL.SHARD", "SET", ifVersion, text)
	}
	return err
}

// eachShard runs a function for all shards at once.
func eachShard(m *shards.Map, do func(shard int) error) error {
	errs := make([]error, len(m.Shards))
	var all sync.WaitGroup
	for i := range m.Shards {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// spread gives all shards a map that shard 0 has committed. If some are named as needed, it does not wait for
// the others, so that a dead one cannot prolong a pause. Their old map costs a client only a redirect.
func (c *Cluster) spread(ctx context.Context, m shards.Map, needed ...int) error {
	return eachShard(&m, func(shard int) (err error) {
		switch {
		case shard == 0:
		case needed == nil || slices.Contains(needed, shard):
			err = c.set(ctx, &m, shard, request.AnyEarlier)
		default:
			go c.set(ctx, &m, shard, request.AnyEarlier)
		}
		return err
	})
}

// Address returns a list of addresses as a map has it, without schemes and credentials.
func Address(list string) (string, error) {
	hosts, err := client.Hosts(list)
	if err == nil && list == "" {
		err = errors.New("give the name or the addresses of the shard's nodes")
	}
	return strings.Join(hosts, ","), err
}

// Enable makes the cluster at an address shard 0, and reports whether it was unsharded.
func (c *Cluster) Enable(ctx context.Context, addr string) (bool, error) {
	info, err := c.info(ctx, addr)
	if err != nil || info.State != nil {
		return false, err
	}
	m := shards.Map{ID: rand.Text(), Version: 1, Shards: []shards.Shard{{Addr: addr, Cluster: info.Cluster, Slots: shards.All}}}
	return true, c.set(ctx, &m, 0, 0)
}

// Disable undoes Enable, and reports whether the cluster was sharded.
func (c *Cluster) Disable(ctx context.Context) (bool, error) {
	if own, err := c.own(ctx); err == nil && own.State.Last() == 0 && own.State.Find(own.Cluster) == 0 {
		proxies, _ := c.proxies(ctx, givenAddr) // nodes of an older release cannot tell
		if strict := proxies.where(isSharded); len(strict) > 0 {
			return false, fmt.Errorf("these proxies have --sharded, and would serve nothing: %v. If this is your only shard, restart them "+
				"with --cluster first. Otherwise run limitd shard list with another shard as --addr", strict)
		}
	}
	reply, err := c.call(ctx, givenAddr, "RL.SHARD", "DISABLE")
	return reply == int64(1), err
}
