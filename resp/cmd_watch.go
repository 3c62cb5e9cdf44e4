package resp

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/tidwall/redcon"

	"limitd/limiter"
)

// WATCH asks the leader for a fingerprint of each key, and EXEC sends them back. The leader
// keeps nothing, so a watch outlives a failover.

// maxWatched bounds the keys that one connection watches.
const maxWatched = 128

type watchedKey struct {
	db               uint8
	key, fingerprint []byte
}

// watching is a connection's state between WATCH and EXEC.
type watching struct {
	keys   []watchedKey
	failed bool // a WATCH failed, so EXEC must not run unguarded
}

func watchCommand() *command {
	cmd := blocking(watchKeys, &command{
		name: "watch", since: "0.2.0", arity: -2, needs: MayLimit | MayData, lastKey: -1, flags: "noscript fast", args: keyArgs,
		summary: "Makes the next EXEC fail if one of the keys has changed.",
	})
	cmd.inMulti = immediate
	return cmd
}

func watchKeys(c *client, dst []byte, args [][]byte) (_ []byte, err error) {
	if c.tx.open {
		return redcon.AppendError(dst, "ERR WATCH inside MULTI is not allowed"), nil
	}
	w, db := &c.watching, uint8(c.db.Load())
	defer func() {
		// After a redirect, a client returns the connection to its pool without UNWATCH.
		if err != nil && !isRedirect(err.Error()) {
			w.failed = true
		}
	}()
	body := &limiter.Body{Args: append([][]byte{[]byte(limiter.CommandWatch)}, args[1:]...)}
	reply, err := c.srv.svc.Run(c.user(), limiter.Call{Op: limiter.Command, NS: db, Body: body})
	for i, key := range args[1:min(len(args), 1+len(reply.Items))] {
		if slices.ContainsFunc(w.keys, func(k watchedKey) bool { return k.db == db && bytes.Equal(k.key, key) }) {
			continue
		}
		if len(w.keys) == maxWatched {
			return nil, fmt.Errorf("a connection can watch at most %d keys", maxWatched)
		}
		w.keys = append(w.keys, watchedKey{db, bytes.Clone(key), []byte(reply.Items[i].Text)})
	}
	return redcon.AppendOK(dst), err
}

func unwatch(c *client, dst []byte, _ [][]byte) []byte {
	c.watching = watching{}
	return redcon.AppendOK(dst)
}

// gatherWatched gathers the calls that begin a transaction with watched keys.
func (c *client) gatherWatched(keys []watchedKey) {
	for _, k := range keys {
		call := c.call(unheard)
		call.Op, call.NS, call.Body = limiter.Command, k.db, c.s.chunk.NewCommand([]byte(limiter.CommandUnchanged), k.key, k.fingerprint)
	}
}
