package redisimport

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/client"
)

const (
	pipelineTimeout = time.Minute

	// A collection is built under a temporary name, which outlives an interrupted import by stagingTTL.
	stagingTTL       = 10 * time.Minute
	stagingElements  = 256 // of one command
	stagingArguments = 256 << 10

	reasonDiffers = "exists in limitd with another value or TTL; --replace overwrites it"
)

// target is the limitd cluster.
type target struct {
	client client.Client
	db     int
}

func (t *target) check(ctx context.Context) error {
	_, err := t.client.Call(ctx, client.Timeout, "RL.TIME")
	if hasPrefix(err, "unknown command") {
		return errors.New("--addr is not a limitd node; the Redis to read from is the argument")
	}
	if hasPrefix(err, "NOPERM") {
		return nil
	}
	return err
}

// send sends the commands of all entries as one pipeline and returns the replies of each.
func (t *target) send(ctx context.Context, entries []*entry, commands func(*entry) [][]any) ([][]*redis.Cmd, error) {
	all, ends := [][]any{{"SELECT", t.db}}, []int{1}
	for _, e := range entries {
		all = append(all, commands(e)...)
		ends = append(ends, len(all))
	}
	replies := make([][]*redis.Cmd, len(entries))
	if len(all) == 1 {
		return replies, nil
	}
	flat, err := t.client.Pipeline(ctx, pipelineTimeout, append(all, []any{"WAITAOF", 1, 0, 0}))
	if err != nil {
		return nil, err
	}
	if committed, _ := flat[len(all)].Int64Slice(); len(committed) > 0 && committed[0] == 0 {
		return nil, errors.New("limitd could not confirm that the writes are committed; run the import again")
	}
	for i := range entries {
		replies[i] = flat[ends[i]:ends[i+1]]
	}
	return replies, flat[0].Err()
}

// each is send, which passes on the replies of each entry that had no error. An error that
// concerns one key skips it, and any other ends the import.
func (t *target) each(ctx context.Context, entries []*entry, commands func(*entry) [][]any, use func(*entry, []*redis.Cmd)) error {
	all, err := t.send(ctx, entries, commands)
	for i, replies := range all {
		switch e, failed := entries[i], firstError(replies); {
		case failed == nil:
			use(e, replies)
		case hasPrefix(failed, "NOPERM this user has no permissions to access", "key is too long", "WRONGTYPE"):
			e.skip("limitd refuses it: %s", keySize.ReplaceAllString(failed.Error(), "its bytes"))
		case err == nil:
			err = fmt.Errorf("limitd, at the key %.200q: %w", e.key, failed)
		}
	}
	return err
}

// keySize is the part of an error that would give each long key a reason of its own.
var keySize = regexp.MustCompile(`\d+ bytes`)

// compare decides what happens to the entries whose key exists.
func (t *target) compare(ctx context.Context, entries []*entry, replace bool) error {
	differs := func(e *entry, reason string) {
		if replace {
			e.outcome = toReplace
		} else {
			e.skip("%s", reason)
		}
	}
	var alike []*entry
	err := t.each(ctx, entries, func(e *entry) [][]any { return [][]any{{"TYPE", e.key}} }, func(e *entry, replies []*redis.Cmd) {
		switch name, _ := replies[0].Text(); {
		case !e.expires.IsZero() && time.Until(e.expires) <= 0:
			e.outcome = expired
		case name == e.kind.name:
			alike = append(alike, e)
		case name != "none":
			differs(e, reasonDiffers)
		}
	})
	if err != nil {
		return err
	}
	now := time.Now()
	all, err := t.send(ctx, alike, func(e *entry) [][]any {
		if e.kind == cellKind {
			return [][]any{{"PTTL", e.key}}
		}
		return [][]any{{"PTTL", e.key}, e.kind.readCommand(e.key)}
	})
	for i, replies := range all {
		switch e := alike[i]; {
		case firstError(replies) != nil:
			differs(e, "exists in limitd and could not be compared; --replace overwrites it")
		case e.equals(itemsOf(replies[len(replies)-1].Val()), expiryOf(integer(replies[0]), now)):
			e.outcome = unchanged
		default:
			differs(e, reasonDiffers)
		}
	}
	return err
}

// write makes each key appear at once, with its TTL. Unless the entry replaces a key, a key that
// has appeared meanwhile stays.
func (t *target) write(ctx context.Context, entries []*entry) error {
	suffix := ":import:" + rand.Text()[:12]
	err := t.each(ctx, entries, func(e *entry) [][]any { return e.stage(e.key + suffix) }, func(*entry, []*redis.Cmd) {})
	if err != nil {
		return err
	}
	return t.each(ctx, pending(entries), func(e *entry) [][]any { return e.publish(e.key + suffix) }, func(e *entry, replies []*redis.Cmd) {
		if e.outcome == toCopy && !e.published(replies[len(replies)-1]) {
			e.skip(reasonDiffers)
		}
	})
}

// stage returns the commands that build a collection under a temporary name.
func (e *entry) stage(name string) (commands [][]any) {
	if e.kind.add == "" {
		return nil
	}
	weight := func(element []string) int {
		return max(stagingArguments/stagingElements, len(element[0])+len(element[len(element)-1]))
	}
	for _, part := range batches(slices.Collect(slices.Chunk(e.items, e.kind.width)), stagingArguments, weight) {
		args := []any{e.kind.add, name}
		for _, element := range part {
			if e.kind == zsetKind {
				element = []string{element[1], element[0]}
			}
			for _, item := range element {
				args = append(args, item)
			}
		}
		if commands == nil {
			commands = [][]any{{"MULTI"}, args, {"PEXPIRE", name, stagingTTL.Milliseconds()}, {"EXEC"}}
		} else {
			commands = append(commands, args)
		}
	}
	return commands
}

// publish returns the commands that create the key.
func (e *entry) publish(staged string) [][]any {
	left, replace := max(time.Until(e.expires), time.Millisecond), e.outcome == toReplace
	switch e.kind {
	case stringKind:
		args := []any{"SET", e.key, e.items[0]}
		if !e.expires.IsZero() {
			args = append(args, "PX", left.Milliseconds())
		}
		if !replace {
			args = append(args, "NX")
		}
		return [][]any{args}
	case cellKind:
		// A bucket stores only when it is full. This charges one unit for each nanosecond until
		// then, which takes the whole capacity, so it is denied if the key has been charged.
		charge := []any{"CL.THROTTLE", e.key, left.Nanoseconds() - 1, int64(time.Second), 1, left.Nanoseconds()}
		if replace {
			return [][]any{{"MULTI"}, {"DEL", e.key}, charge, {"EXEC"}}
		}
		return [][]any{charge}
	}
	expire, rename := []any{"PEXPIRE", staged, left.Milliseconds()}, "RENAMENX"
	if e.expires.IsZero() {
		expire = []any{"PERSIST", staged}
	}
	if replace {
		rename = "RENAME"
	}
	return [][]any{{"MULTI"}, expire, {rename, staged, e.key}, {"DEL", staged}, {"EXEC"}}
}

// published reads the last reply to the commands of publish, for an entry that replaces nothing.
func (e *entry) published(reply *redis.Cmd) bool {
	if e.kind == stringKind {
		return reply.Err() == nil
	}
	results, _ := reply.Int64Slice()
	if e.kind == cellKind {
		return len(results) > 0 && results[0] == 0
	}
	return len(results) > 1 && results[1] == 1
}
