package regional

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"limitd/internal/base/osutil"
	"limitd/jepsen/history"
	"limitd/jepsen/workload"
)

// client has one connection at a time, to one of its nodes.
type client struct {
	*Workload
	rng   *rand.Rand
	nodes []string

	conn   net.Conn
	node   string
	number uint64 // of the connection
	workload.Session
}

func (w *Workload) client(nodes ...string) *client {
	return &client{Workload: w, rng: rand.New(rand.NewPCG(w.Seed, w.serial.Add(1))), nodes: nodes}
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func (c *client) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// send tags and sends a command, and records it as o with its outcome.
func (c *client) send(o Op, cmd ...string) (reply []any, outcome history.Type, err error) {
	if c.conn == nil {
		c.node, c.number = pick(c.rng, c.nodes...), c.serial.Add(1)
		conn, err := c.Cluster.Dial(c.node)
		if err != nil {
			return nil, history.Fail, err
		}
		c.conn, c.Session = conn, workload.NewSession(conn)
	}
	o.Tag, o.Node, o.Conn = c.serial.Add(1), c.node, c.number
	if _, _, err := c.Do("RL.TRACE", fmt.Sprint(o.Tag)); err != nil {
		c.close()
		return nil, history.Fail, err
	}
	o.Sent = c.Now()
	value, outcome, err := c.Do(cmd...)
	o.Done, o.OK = c.Now(), err == nil
	reply, isList := value.([]any)
	if !isList {
		reply = []any{value}
	}
	if o.Kind == kindCheck && o.OK {
		o.Allowed, o.Degraded = reply[0] == int64(1), slices.Contains(reply, any("degraded"))
	}
	o.OK = o.OK && (o.Kind != kindWait || reply[0] == int64(1))
	c.record(o)
	if outcome == history.Info {
		c.close()
	}
	return reply, outcome, err
}

// insist repeats a command until it succeeds or ctx ends.
func (c *client) insist(ctx context.Context, o Op, cmd ...string) ([]any, error) {
	for {
		reply, _, err := c.send(o, cmd...)
		if err == nil {
			return reply, nil
		}
		if c.close(); !sleep(ctx, c.Heartbeat/5) {
			return nil, fmt.Errorf("%.40q at %s: %w", cmd, c.node, err)
		}
	}
}

// call makes bursts of checks. Most go to the key on which all clients are at the moment.
func (c *client) call(ctx context.Context) {
	defer c.close()
	retry := c.client(slices.Concat(Voters[:1], NonVoters)...)
	defer retry.close()
	for sleep(ctx, time.Duration(c.rng.Int64N(int64(400*time.Millisecond)))) {
		o := Op{Kind: kindCheck, Policy: algorithms[c.Now()/int64(1300*time.Millisecond)%4], User: "hot"}
		if c.rng.IntN(3) == 0 {
			o.Policy, o.User = pick(c.rng, algorithms...), pick(c.rng, "hot", "warm", abuser(c.abusers.Load()))
		}
		for n := 1 + c.rng.IntN(8); n > 0 && !c.hushed.Load(); n-- {
			c.check(o, retry)
		}
		switch n := c.rng.IntN(10); {
		case c.hushed.Load():
		case n == 0:
			c.send(Op{Kind: kindWait}, "WAITAOF", "1", "0", "1000")
		case n == 1:
			c.send(Op{Kind: kindAdmin}, "RL.POLICY", "RESET", o.Policy, "u=nobody")
		case n < 5:
			c.askLeader()
		}
	}
}

// check makes one check. It repeats some that have an ID, at any node.
func (c *client) check(o Op, retry *client) {
	o.Cost = pick[int64](c.rng, 1, 1, 1, 1, 1, 2, 2, 3, 5, 11)
	cmd := []string{"RL.CHECK", o.Policy, "u=" + o.User, "COST", fmt.Sprint(o.Cost)}
	word := pick(c.rng, "", "", "ID", "NEWID")
	if word == "" {
		c.send(o, cmd...)
		return
	}
	o.ID = fmt.Sprint("id", c.serial.Add(1))
	_, _, err := c.send(o, append(cmd, word, o.ID, "IDTTL", "1h")...)
	if (err != nil || c.rng.IntN(6) == 0) && !c.hushed.Load() {
		retry.send(o, append(cmd, "ID", o.ID, "IDTTL", "1h")...)
		retry.close()
	}
}

// askLeader makes a call that no non-voter may admit.
func (c *client) askLeader() {
	policy := pick(c.rng, append(slices.Sorted(maps.Keys(leaderOnly)), "peek", "take")...)
	cmd := []string{"RL.CHECK", policy, "u=x"}
	switch policy {
	case "held":
		cmd = append(cmd, "HOLD", fmt.Sprint("h", c.serial.Add(1)), "1s")
	case "peek":
		cmd = []string{"RL.CHECK", "log", "u=x", "PEEK"}
	case "take":
		cmd = []string{"RL.TAKE", "x", "1000/1s"}
	}
	c.send(Op{Kind: kindLeader, Policy: policy}, cmd...)
}

// edit puts a version of the document in force. IFVERSION makes a late copy harmless.
func (c *client) edit(ctx context.Context, version uint64) (err error) {
	for doubt := false; ctx.Err() == nil; sleep(ctx, c.Heartbeat/5) {
		var outcome history.Type
		_, outcome, err = c.send(Op{Kind: kindEdit, Version: version}, "RL.POLICY", "SET", document(version), "IFVERSION", fmt.Sprint(version-1))
		if err == nil || doubt && strings.Contains(err.Error(), "version") {
			return nil
		}
		doubt = doubt || outcome == history.Info
		c.close()
	}
	return err
}

func abuser(n int64) string { return fmt.Sprint("abuser", n) }

// administer bans a caller and edits the document, in turn.
func (c *client) administer(ctx context.Context) {
	defer c.close()
	for version := uint64(2); sleep(ctx, time.Second); version++ {
		user := abuser(c.abusers.Load())
		c.insist(ctx, Op{Kind: kindBan, User: user}, "RL.BAN", "ADD", "*", "u="+user)
		if sleep(ctx, time.Second+time.Duration(c.rng.Int64N(int64(3*time.Second)))) {
			c.edit(ctx, version)
		}
		c.abusers.Add(1)
	}
}

// awaitReports waits until the node has no unconfirmed units. If it keeps some, a checker says so.
func (c *client) awaitReports(ctx context.Context) {
	defer c.close()
	for sleep(ctx, c.Heartbeat/5) {
		reply, _, _ := c.send(Op{}, "INFO", "limiter")
		if strings.Contains(fmt.Sprint(reply), "regional_unconfirmed_units:0\r") {
			return
		}
	}
}

// readTotals records the totals of a policy on a day, which counts from 1970.
func (c *client) readTotals(ctx context.Context, policy string, number int64) error {
	date := time.Unix(0, number*day).UTC().Format(time.DateOnly)
	o := Op{Kind: kindTotals, Policy: policy, Day: number, Sent: c.Now(), Totals: map[string]int64{}}
	for cursor, more := "0", true; more; more = cursor != "0" {
		page, err := c.insist(ctx, Op{}, "RL.USAGE", policy, "RULE", "bill", "PERIOD", date, "CURSOR", cursor)
		if err != nil {
			return err
		}
		rows, _ := page[1].([]any)
		for _, row := range rows {
			fields, _ := row.([]any)
			field := func(name any) string { return fmt.Sprint(fields[slices.Index(fields, name)+1]) }
			o.Totals[strings.TrimPrefix(field("key"), "u=")], _ = strconv.ParseInt(field("used"), 10, 64)
		}
		cursor, o.Node = fmt.Sprint(page[0]), c.node
	}
	c.record(o)
	return nil
}

var sleep = osutil.Sleep
