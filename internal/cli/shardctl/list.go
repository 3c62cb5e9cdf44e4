package shardctl

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"limitd/internal/base/shards"
)

// survey is what the shards' addresses lead to.
type survey struct {
	newest shards.Map
	infos  []shards.Info
	errs   []error
}

// survey asks all shards, and begins again if one has a later map. moved has new addresses, by shard.
func (c *Cluster) survey(ctx context.Context, moved map[int]string) (v survey, _ error) {
	own, err := c.own(ctx)
	if err != nil {
		return v, err
	}
	for later := own.State.Map; later.Version > v.newest.Version; {
		v = survey{later, make([]shards.Info, len(later.Shards)), make([]error, len(later.Shards))}
		_ = eachShard(&later, func(i int) error {
			addr, ok := moved[i]
			if !ok {
				addr = later.Shards[i].Addr
			}
			v.infos[i], v.errs[i] = c.info(ctx, addr)
			return nil
		})
		for _, info := range v.infos {
			if s := info.State; s != nil && s.ID == later.ID && s.Version > later.Version {
				later = s.Map
			}
		}
	}
	isOwn := func(info shards.Info) bool { return info.Cluster == own.Cluster }
	if v.newest.Find(own.Cluster) < 0 && !slices.ContainsFunc(v.infos, isOwn) {
		return survey{}, errCopy
	}
	return v, nil
}

// Row describes a shard.
type Row struct {
	Shard  int    `json:"shard"`
	Addr   string `json:"addr"`
	Slots  string `json:"slots"`
	Keys   int    `json:"keys"`
	Rate   int    `json:"commands_per_s"`
	Nodes  int    `json:"nodes_up"` // of those that its address leads to
	Health string `json:"health"`   // Healthy, or what is wrong
}

// Healthy is the health of a shard that serves its slots.
const Healthy = "ok"

// List returns the newest map that any shard has, and a row for each of its shards.
func (c *Cluster) List(ctx context.Context) (shards.Map, []Row, error) {
	v, err := c.survey(ctx, nil)
	m, rows := v.newest, make([]Row, len(v.infos))
	_ = eachShard(&m, func(i int) error {
		s, row := m.Shards[i], &rows[i]
		*row = Row{Shard: i, Addr: s.Addr, Slots: s.Slots.String(), Keys: v.infos[i].Keys, Health: Healthy}
		switch state := v.infos[i].State; {
		case v.errs[i] != nil:
			row.Health, _, _ = strings.Cut(v.errs[i].Error(), "\n")
		case m.Arriving(i), state != nil && state.Arriving(i):
			row.Health = "waits for its keys"
		case state != nil && state.ID != m.ID && v.infos[i].Cluster == s.Cluster:
			row.Health = "has a newer map; give this shard as --addr"
		case state != nil && state.ID != m.ID:
			row.Health = "is another cluster with a map of its own; only a restored or empty one can replace this shard"
		case state == nil || state.Find(v.infos[i].Cluster) != i:
			row.Health = "needs limitd shard repair"
		}
		c.askNodes(ctx, row)
		return nil
	})
	return m, rows, err
}

// askNodes counts a shard's nodes, and sums their rates.
func (c *Cluster) askNodes(ctx context.Context, row *Row) {
	nodes, _ := c.given.At(row.Addr).EachNode(ctx) // the health has the error
	for _, node := range nodes {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		reply, err := node.Call(ctx, time.Second, "INFO", "stats")
		cancel()
		if err == nil {
			var rate int
			_, rest, _ := strings.Cut(fmt.Sprint(reply), "instantaneous_ops_per_sec:")
			fmt.Sscan(rest, &rate)
			row.Nodes++
			row.Rate += rate
		}
	}
}
