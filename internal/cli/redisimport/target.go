package redisimport

import (
	"cmp"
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

	transactionKeys = 500

	reasonDiffers = "exists in limitd with another value or TTL; --replace overwrites it"
)

// target is the limitd cluster.
type target struct {
	client client.Client
	db     int
	fence  []any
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

// do sends one command.
func (t *target) do(ctx context.Context, command ...any) (any, error) {
	replies, err := t.pipeline(ctx, [][]any{command})
	if err != nil {
		return nil, err
	}
	return replies[0].Result()
}

// change is each for commands that change the application's keys. They run in transactions, behind the fence.
func (t *target) change(ctx context.Context, entries []*entry, commands func(*entry) [][]any, use func(*entry, []*redis.Cmd)) error {
	const mentions = 5 // of a key in its commands, at most
	weight := func(e *entry) int { return max(maxBatchBytes/transactionKeys, e.bytes()+mentions*len(e.key)) }
	for _, part := range batches(entries, maxBatchBytes, weight) {
		all, err := t.transact(ctx, part, commands)
		if err != nil {
			return err
		}
		if err := deliver(part, all, use); err != nil {
			return err
		}
	}
	return nil
}

// transact is send in one transaction.
func (t *target) transact(ctx context.Context, entries []*entry, commands func(*entry) [][]any) ([][]*redis.Cmd, error) {
	var queued [][]any
	if t.fence != nil {
		queued = append(queued, t.fence)
	}
	ends := []int{len(queued)}
	for _, e := range entries {
		queued = append(queued, commands(e)...)
		ends = append(ends, len(queued))
	}
	sent, err := t.send(ctx, []*entry{{}}, func(*entry) [][]any { return slices.Concat([][]any{{"MULTI"}}, queued, [][]any{{"EXEC"}}) })
	if err != nil {
		return nil, err
	}
	results, err := sent[0][len(queued)+1].Slice()
	if err == redis.Nil {
		return nil, ErrFenced
	}
	if len(results) != len(queued) {
		return nil, fmt.Errorf("limitd: %w", cmp.Or(firstError(sent[0]), errors.New("the reply to EXEC is invalid")))
	}
	var flat []*redis.Cmd
	for _, result := range results {
		failed, _ := result.(error)
		flat = append(flat, redis.NewCmdResult(result, failed))
	}
	replies := make([][]*redis.Cmd, len(entries))
	for i := range entries {
		replies[i] = flat[ends[i]:ends[i+1]]
	}
	return replies, firstError(flat[:ends[0]])
}

// each sends the commands of all entries and delivers the replies.
func (t *target) each(ctx context.Context, entries []*entry, commands func(*entry) [][]any, use func(*entry, []*redis.Cmd)) error {
	all, err := t.send(ctx, entries, commands)
	if err != nil {
		return err
	}
	return deliver(entries, all, use)
}

// deliver passes on the replies of each entry that had no error. An error that concerns one key
// skips it, and any other ends the import.
func deliver(entries []*entry, all [][]*redis.Cmd, use func(*entry, []*redis.Cmd)) (err error) {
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

// write makes each key appear at once, with its TTL. A key that has appeared meanwhile stays,
// unless replace is set.
func (t *target) write(ctx context.Context, entries []*entry, replace bool) error {
	suffix := ":import:" + rand.Text()[:12]
	err := t.each(ctx, entries, func(e *entry) [][]any { return e.stage(e.key + suffix) }, func(*entry, []*redis.Cmd) {})
	if err != nil {
		return err
	}
	return t.change(ctx, pending(entries), func(e *entry) [][]any { return e.publish(e.key+suffix, replace) }, func(e *entry, replies []*redis.Cmd) {
		if !replace && !e.published(replies) {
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
func (e *entry) publish(staged string, replace bool) [][]any {
	left := max(time.Until(e.expires), time.Millisecond)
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
			return [][]any{{"DEL", e.key}, charge}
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
	return [][]any{expire, {rename, staged, e.key}, {"DEL", staged}}
}

// published reads the replies to the commands of publish, if they were to replace nothing.
func (e *entry) published(replies []*redis.Cmd) bool {
	switch e.kind {
	case stringKind:
		return replies[0].Val() != nil
	case cellKind:
		results, _ := replies[0].Int64Slice()
		return len(results) > 0 && results[0] == 0
	}
	return integer(replies[1]) == 1
}
