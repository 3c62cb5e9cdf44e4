package mirror

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"
)

// newCounters returns the counters that a call seems to have created only in the second store. That happens if a key
// is older than the mirror, or has expired between the two stores' calls. A client that sends EXPIRE only after the
// first increment sends none then, and the counter would lock its user out for ever.
func (c *call) newCounters(second *summary) (keys []string) {
	if second == nil || second.Numbers == c.first.Numbers {
		return nil
	}
	for _, cmd := range c.commands {
		if step, counts := cmd.step(); counts && slices.Contains(second.Numbers[:second.count], step) {
			keys = append(keys, string(cmd.args[1]))
		}
	}
	return keys
}

// step returns what a command adds to a counter.
func (c *command) step() (step float64, counts bool) {
	switch c.name {
	case "INCR", "DECR":
		step = 1
	case "INCRBY", "DECRBY", "INCRBYFLOAT", "HINCRBY", "HINCRBYFLOAT":
		step, _ = strconv.ParseFloat(string(c.args[len(c.args)-1]), 64)
	default:
		return 0, false
	}
	if strings.HasPrefix(c.name, "DECR") {
		step = -step
	}
	return step, true
}

// copyTTLs makes keys that lack a TTL in the second store expire when they do in the first. If that fails,
// limitd mirror finds them.
func (q *queue) copyTTLs(ctx context.Context, l *lane, keys []string) {
	var endless []string
	for i, ttl := range l.conn.ttls(keys) {
		if ttl == noTTL {
			endless = append(endless, keys[i])
		}
	}
	if len(endless) == 0 {
		return
	}
	if !l.first.isOpen() {
		l.first, _ = q.m.connect(ctx, l.store.Other(), l.login, firstTimeout)
	}
	var expires []*command
	for i, ttl := range l.first.ttls(endless) {
		if ttl != noTTL { // for a key that is gone, it is negative and deletes the key
			expires = append(expires, newCommand("PEXPIRE", endless[i], strconv.Itoa(ttl)))
		}
	}
	l.conn.exchange(expires)
}

const (
	noTTL        = -1
	firstTimeout = time.Second // short, because the lane's calls wait meanwhile
)

// ttls returns the result of PTTL for each key, up to the first failure.
func (c *conn) ttls(keys []string) (all []int) {
	if len(keys) == 0 || !c.isOpen() {
		return nil
	}
	var commands []*command
	for _, key := range keys {
		commands = append(commands, newCommand("PTTL", key))
	}
	replies, _ := c.exchange(commands)
	for _, r := range replies {
		if r.failed() {
			break
		}
		all = append(all, int(r.Numbers[0]))
	}
	return all
}
