package shardctl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/client"
	"limitd/internal/proxy/link"
)

// Proxies is a set of running proxies, by their IDs.
type Proxies map[string]link.Listed

func (all Proxies) where(holds func(link.Listed) bool) Proxies {
	some := Proxies{}
	for id, p := range all {
		if holds(p) {
			some[id] = p
		}
	}
	return some
}

// Names says where each proxy runs.
func (all Proxies) Names() []string {
	names := []string{}
	for _, p := range all {
		if p.Front == "" {
			names = append(names, p.IP)
		} else {
			names = append(names, fmt.Sprintf("%s (--listen %s)", p.IP, p.Front))
		}
	}
	slices.Sort(names)
	return names
}

func (all Proxies) String() string {
	const most = 20
	names := all.Names()
	if len(names) > most {
		names = append(names[:most], fmt.Sprintf("and %d more", len(names)-most))
	}
	return strings.Join(names, ", ")
}

func isSharded(p link.Listed) bool    { return p.Traits&link.Sharded != 0 }
func lacksSharded(p link.Listed) bool { return !isSharded(p) }

// isOlder reports whether a proxy serves cluster clients, but has neither traits nor one ID for all shards.
func isOlder(p link.Listed) bool { return p.Front != "" && p.Version == link.FirstLinked }

func lacksClusterClient(p link.Listed) bool {
	return p.Traits&link.HadCalls != 0 && p.Traits&link.AskedForSlots == 0
}

var errOlderNodes = errors.New("the nodes are of a release that cannot list its proxies")

// proxies returns those that probe some node of a shard. It fails if no node tells.
func (c *Cluster) proxies(ctx context.Context, addr string) (Proxies, error) {
	nodes, err := c.given.At(addr).EachNode(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	lists, errs := make([][]link.Listed, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { lists[i], errs[i] = listProxies(ctx, node) })
	}
	asking.Wait()
	if !slices.Contains(errs, nil) {
		return nil, transient{errors.Join(errs...)}
	}
	all := Proxies{}
	for _, p := range slices.Concat(lists...) {
		p.Traits |= all[p.ID].Traits
		all[p.ID] = p
	}
	return all, nil
}

func listProxies(ctx context.Context, node client.Client) (list []link.Listed, _ error) {
	node.AnyState = true
	reply, err := node.Call(ctx, callTimeout, "RL.SHARD", "PROXIES")
	if text, _ := client.ErrorReply(err); strings.HasPrefix(text, "ERR unknown subcommand") {
		return nil, errOlderNodes
	}
	if err == nil {
		err = json.Unmarshal(fmt.Append(nil, reply), &list)
	}
	return list, err
}

// WithoutSharded returns the proxies that lack --sharded. Each proxy probes all shards, so it asks only one.
func (c *Cluster) WithoutSharded(ctx context.Context, rows []Row) Proxies {
	for _, row := range rows {
		if row.Nodes == 0 {
			continue
		}
		if all, err := c.proxies(ctx, row.Addr); err == nil {
			return all.where(lacksSharded)
		}
	}
	return nil
}

// checkClients fails if the clients of one of a shard's proxies would not follow redirects.
func (s *Split) checkClients(ctx context.Context, source string) error {
	if s.Force {
		return nil
	}
	all, err := s.c.proxies(ctx, source)
	if errors.Is(err, errOlderNodes) {
		return nil // awaitProxies warns of it
	}
	if plain := all.where(lacksClusterClient); len(plain) > 0 {
		return fmt.Errorf("these proxies have had calls, but no client has asked them for the slots: %v. "+
			"A client that is not in cluster mode would fail on the moved keys. Correct it, restart a cluster client that is older than its proxy, or pass --force", plain)
	}
	return err
}

// awaitProxies waits until all proxies of the source have reached the new shard. An idle one needs a probe to learn of it.
func (s *Split) awaitProxies(ctx context.Context, source string) error {
	if s.Force {
		return nil
	}
	for end := time.Now().Add(2 * link.ProbePeriod); ; osutil.Sleep(ctx, 500*time.Millisecond) {
		all, errSource := s.c.proxies(ctx, source)
		arrived, errNew := s.c.proxies(ctx, s.To)
		missing := all.where(func(p link.Listed) bool { return p.Front != "" && !isOlder(p) && arrived[p.ID].ID == "" })
		switch err := errors.Join(errSource, errNew); {
		case errors.Is(err, errOlderNodes):
			s.Progress("warning: cannot check the proxies: %v", errOlderNodes)
			return nil
		case err != nil:
			return err
		case len(missing) == 0:
			if older := all.where(isOlder); len(older) > 0 {
				s.Progress("warning: cannot check these proxies, which are of an older release: %v", older)
			}
			return nil
		case time.Now().After(end):
			return fmt.Errorf("these proxies have not reached %s, and their logs say why: %v. No key has moved. Correct that, or pass --force", s.To, missing)
		}
	}
}
