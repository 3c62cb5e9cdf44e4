package driver

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// verbs are the steps that are not Redis commands.
var verbs = map[string]func(p *player, args []string){
	"as":       func(p *player, args []string) { p.user = args[0] },
	"leader":   func(p *player, _ []string) { p.via = 0 },
	"follower": func(p *player, _ []string) { p.via = 1 },
	"@":        func(p *player, args []string) { p.advance(must(time.ParseDuration(args[0]))) },
	"sleep":    func(_ *player, args []string) { time.Sleep(must(time.ParseDuration(args[0]))) },

	// These set the fields of cluster.
	"down":   func(p *player, _ []string) { p.down.Store(true) },
	"up":     func(p *player, _ []string) { p.down.Store(false) },
	"doubt":  func(p *player, _ []string) { p.inDoubt.Store(true) },
	"lose":   func(p *player, _ []string) { p.lost.Store(true) },
	"remote": func(p *player, args []string) { p.remote.Store(args[0] == "on") },
	"disk":   func(p *player, args []string) { p.diskFills.Store(number(args[0])) },
	"damage": func(p *player, args []string) { p.damage.Store(number(args[0])) },
	"level":  func(p *player, args []string) { p.flush(); p.level.Store(max(1, Level-number(args[0]))) },

	"fill":    func(p *player, args []string) { p.fill(number(args[0]), number(args[1])) },
	"free":    func(p *player, _ []string) { p.free() },
	"stop":    func(p *player, _ []string) { p.stop() },
	"sweep":   func(p *player, _ []string) { p.flush(); p.write(); p.fsm.Sweep(1 << 30) },
	"corrupt": func(p *player, args []string) { p.corrupt(uint8(number(args[0]))) },

	// These take the arguments of newCall.
	"service": func(p *player, args []string) {
		p.do(args, func(c *limiter.Chunk) error { return p.servers[p.via].service.Do(p.account(), c) })
	},
	"offline": func(p *player, args []string) {
		p.do(args, func(c *limiter.Chunk) error {
			err := p.servers[p.via].service.Verify(auth.Anyone, &c.Calls[0])
			if err == nil {
				p.offline.Do(p.now.Load(), &c.Calls[0])
			}
			return err
		})
	},

	"api": func(p *player, args []string) {
		value, err := p.api(args[0], args[1:])
		p.out.add("reply", "%s %q", asJSON(value), fmt.Sprint(err))
		p.calls++
	},
}

// number is 0 for a text that is not one.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

func asJSON(v any) []byte { return must(json.Marshal(v)) }

func (p *player) account() *auth.User {
	return p.servers[p.via].service.Users.Authenticate([]byte(p.user), []byte(password))
}

// flush waits until the open round and the regional reports are committed.
func (p *player) flush() {
	time.Sleep(40 * time.Millisecond)
	p.settle()
}

// advance moves cluster time. One entry cannot move it by much more than a year, so long steps write some.
func (p *player) advance(d time.Duration) {
	const stride = 30 * 24 * time.Hour
	for ; d > stride; d -= stride {
		p.flush()
		p.now.Add(int64(stride))
		p.write()
	}
	p.now.Add(int64(d))
}

// fill restarts the nodes with a max_memory of which that percentage is in use, but for some bytes.
func (p *player) fill(percent, margin int64) {
	p.flush()
	p.restart((p.fsm.Table().Used() + margin) * 100 / percent)
}

// free ends the shortage of memory and disk.
func (p *player) free() {
	p.diskFills.Store(0)
	if p.config.MaxMemory != 0 {
		p.flush()
		p.restart(0)
	}
}

func (p *player) restart(maxMemory int64) {
	p.stop()
	p.config.MaxMemory = maxMemory
	p.start()
}

// corrupt makes a record of a namespace unreadable, like one of a later release.
func (p *player) corrupt(ns uint8) {
	p.flush()
	table := p.fsm.Table()
	keys, _ := table.Scan(ns, 0, 1000, p.now.Load())
	var all []fsm.Effect
	for _, key := range keys {
		table.Records(table.Hash(ns, key), ns, key, func(r fsm.Record) {
			all = append(all, fsm.Effect{Op: fsm.OpReplace, NS: ns, Key: key, Ident: bytes.Clone(r.Ident), State: []byte{0xff}, Expiry: r.Expiry})
		})
	}
	if all != nil {
		e := pick(p.rng, all...)
		p.out.add("record", "%q %q", e.Key, e.Ident)
		p.write(e)
	}
}

// do makes a call that no Redis command makes, and notes all of its answer.
func (p *player) do(args []string, decide func(*limiter.Chunk) error) {
	p.calls++
	chunk := limiter.Chunk{Calls: []limiter.Call{p.newCall(args[0], args[1:])}}
	if err := decide(&chunk); err != nil {
		p.out.add("reply", "refused %q", err)
		return
	}
	c := &chunk.Calls[0]
	if c.Status != limiter.OK {
		p.out.add("reply", "status %d %q changed %v", c.Status, c.ErrorText(), c.MayHaveChanged())
		return
	}
	p.out.add("reply", "%+v at %d n %d repeated %v changed %v %q", c.Verdict, c.At, c.N, c.Repeated, c.MayHaveChanged(), fmt.Sprintf("%+v", c.Body.Reply))
	if k := c.Body.Check; k != nil {
		hits := append([]limiter.Hit{}, k.Hits...) // whether an empty list is nil depends on a pool
		p.out.add("reply", "%s", asJSON([]any{k.Result, k.Version, k.Headers, hits, k.Recorded}))
		for _, item := range k.Items {
			p.out.add("reply", "%s", asJSON(item.Result))
		}
	}
}

// newCall reads one of these:
//
//	command NAME ARGUMENT...
//	check POLICY ID HOLD [/ COST [peek] [own:LIMIT] NAME=VALUE...]...
//	settle HOLD ACTION OUTCOME
func (p *player) newCall(kind string, args []string) limiter.Call {
	body := &limiter.Body{}
	switch kind {
	case "command":
		args = p.mutate(p.mutate(args, 3), 8)
		p.out.add("arguments", "%q", args)
		for _, arg := range args {
			body.Args = append(body.Args, []byte(arg))
		}
		return limiter.Call{Op: limiter.Command, Body: body}
	case "settle":
		body.Hold = limiter.Hold{Name: []byte(args[0]), Action: limiter.Action(number(args[1])), Outcome: limiter.Outcome(number(args[2]))}
		return limiter.Call{Op: limiter.Settle, Body: body}
	}
	body.Check = &limiter.PolicyCheck{Policy: []byte(args[0])}
	if args[2] != "" {
		body.Hold = limiter.Hold{Name: []byte(args[2]), TTL: int64(time.Minute)}
	}
	var item *limiter.Item
	for i, arg := range args[3:] {
		if limit, ok := strings.CutPrefix(arg, "own:"); ok {
			item.OwnLimit = limit
		} else if arg == "/" {
			item = body.Check.AddItem(number(args[3+i+1]))
		} else if arg == "peek" {
			item.Peek = true
		} else {
			item.Attrs = append(item.Attrs, attrs(arg)...)
		}
	}
	return limiter.Call{Op: limiter.Check, ID: []byte(args[1]), Body: body}
}

// attrs reads the arguments that are NAME=VALUE.
func attrs(args ...string) (all []policy.Attr) {
	for _, arg := range args {
		if a, ok := policy.ParseAttr([]byte(arg)); ok {
			all = append(all, a)
		}
	}
	return all
}

// api calls what only the HTTP API, the console, the gateways and the webhooks use.
func (p *player) api(what string, args []string) (any, error) {
	s, l, u := p.servers[p.via].service, p.servers[p.via].limiter, p.account()
	switch what {
	case "budgets":
		return s.Budgets(u), nil
	case "standing":
		return s.StandingOf(u, attrs(args...))
	case "lookup":
		return s.LookUp(u, attrs(args...))
	case "statement":
		return s.StatementOf(u, service.Caller{Policy: args[0], Rule: args[1], Attrs: attrs(args[2:]...)})
	case "override":
		who := service.Caller{Policy: args[0], Rule: args[1], Attrs: attrs(args[2])}
		reply, err := s.Override(u, who, strings.Split(args[3], ";"), args[4], args[5])
		return []any{reply, service.OverrideWarning(reply.Text)}, err
	case "refund":
		check := p.newCall("check", args)
		return s.Refund(u, &check)
	case "search":
		return s.Search(u, []byte(args[0]), time.Now().Add(time.Second))
	case "gateway":
		found, err := s.GatewayPolicy(u, args[0])
		return found != nil, err
	case "open-webhook":
		return l.OpenCursors([]limiter.WebhookStart{{Name: args[0], Loaded: time.Now().Add(-must(time.ParseDuration(args[1])))}})
	case "save-webhook":
		return nil, l.SaveCursors([]limiter.WebhookCursor{{Name: args[0], After: number(args[1])}})
	case "events":
		page, err := l.EventsAfter(number(args[0]), int(number(args[1])))
		return []any{page, l.LastEvent()}, err
	}
	panic("grammar.txt: no API " + what)
}
