package resp

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"limitd/algo"
	"limitd/internal/service"
	"limitd/limiter"
	"limitd/resp/internal/wire"
)

// option is a keyword that may follow the fixed arguments of a deciding command.
type option uint16

const (
	optCost option = 1 << iota
	optCosts
	optPeek
	optID
	optTrace
	optForce
	optIDTTL
	optWait
	optHold
	optMin
	optTTL

	takeOpts = optCost | optPeek | optID | optTrace | optForce | optIDTTL | optWait
)

type optionSyntax struct {
	option
	name, usage string
	values      int
	needs       string
}

var optionTable = []optionSyntax{
	{optCost, "cost", "COST n", 1, "a value: the units to charge, 0 or more"},
	{optCosts, "costs", "COSTS n1 n2 ...", 0, ""},
	{optPeek, "peek", "PEEK", 0, ""},
	{optID, "id", "ID token", 1, "a value: the token of the call"},
	{optTrace, "trace", "TRACE", 0, ""},
	{optForce, "force", "FORCE", 0, ""},
	{optIDTTL, "idttl", "IDTTL duration", 1, "a duration, such as 1h"},
	{optWait, "wait", "WAIT duration", 1, "a duration, such as 500ms"},
	{optHold, "hold", "HOLD name ttl", 2, "a name and a ttl, as in HOLD job-17 30s"},
	{optMin, "min", "MIN n", 1, "a value: the fewest units to accept"},
	{optTTL, "ttl", "TTL duration", 1, "a duration, such as 1s"},
}

// options are the options of one command.
type options struct {
	given       option
	cost        int64
	costs       [][]byte // one for each limit; nil: cost for all
	id, hold    []byte
	ttl         int64 // of the hold or lease
	idTTL, wait int64
}

func (o *options) has(x option) bool { return o.given&x != 0 }

// read reads options, each at most once and in any order. COSTS takes one value per limit.
func (o *options) read(c *client, args [][]byte, allowed option, limits int) (err error) {
	for o.cost = 1; len(args) > 0 && err == nil; {
		i := slices.IndexFunc(optionTable, func(x optionSyntax) bool { return wire.Is(args[0], x.name) })
		if i < 0 && allowed&optHold != 0 { // do not repeat what may be a secret
			name, _, _ := strings.Cut(quoted(args[0]), "=")
			return fmt.Errorf("unknown option %s, use name=value first, then %s", name, allowed.usage())
		}
		if i < 0 {
			return fmt.Errorf("unknown option %s, use %s", quoted(args[0]), allowed.usage())
		}
		x := optionTable[i]
		switch {
		case allowed&x.option == 0 || o.has(x.option) || x.option <= optCosts && o.has(optCost|optCosts):
			return fmt.Errorf("unexpected %s: use %s, each at most once", quoted(args[0]), allowed.usage())
		case x.option == optCosts && len(args) <= limits:
			return fmt.Errorf("COSTS needs a value for each of the %d limits", limits)
		case x.option == optCosts:
			x.values = limits
		case len(args) <= x.values:
			return fmt.Errorf("%s needs %s", strings.ToUpper(x.name), x.needs)
		}
		err, args = o.set(c, x.option, args[1:1+x.values]), args[1+x.values:]
	}
	return err
}

func (o *options) set(c *client, x option, values [][]byte) (err error) {
	switch o.given |= x; x {
	case optCost:
		o.cost, err = costOf("COST", values[0])
	case optCosts:
		o.costs = values
	case optID:
		o.id, err = values[0], service.CheckID(values[0], false)
	case optIDTTL:
		o.idTTL, err = durationOf("IDTTL", values[0], c.srv.svc.MaxHold())
	case optWait:
		if s := string(values[0]); s != "0" && s != "0s" && s != "0ms" {
			o.wait, err = durationOf("WAIT", values[0], limiter.MaxWait)
		}
	case optMin:
		var ok bool
		if o.cost, ok = wire.ParseInt(values[0]); !ok {
			err = notInteger("MIN", values[0])
		}
	case optTTL:
		o.ttl, err = durationOf("TTL", values[0], c.srv.svc.MaxHold())
	case optHold:
		o.hold = values[0]
		o.ttl, err = durationOf("ttl", values[1], c.srv.svc.MaxHold())
	}
	return err
}

func (allowed option) usage() string {
	var all []string
	for _, x := range optionTable {
		if allowed&x.option != 0 {
			all = append(all, x.usage)
		}
	}
	return strings.Replace(strings.Join(all, ", "), ", COSTS", " or COSTS", 1)
}

// costOf reads units to charge.
func costOf(arg string, b []byte) (int64, error) {
	n, ok := wire.ParseInt(b)
	if !ok {
		return 0, notInteger(arg, b)
	}
	return n, service.CheckCost(arg, n)
}

func durationOf(arg string, b []byte, most time.Duration) (int64, error) {
	d, err := algo.ParseDuration(string(b), int64(most))
	if err != nil {
		return 0, errors.New(arg + " " + err.Error())
	}
	return d, nil
}

// decide completes the call that was gathered last with its options.
func (c *client) decide(call *limiter.Call, o *options) error {
	call.Peek, call.Traced, call.Force, call.ID = o.has(optPeek), o.has(optTrace), o.has(optForce), o.id
	if o.has(optIDTTL | optHold) {
		if call.Body == nil {
			call.Body = &limiter.Body{}
		}
		call.Body.IDTTL, call.Body.Hold = o.idTTL, limiter.Hold{Name: o.hold, TTL: o.ttl}
	}
	err := c.verify(call)
	if err == nil && o.wait > 0 {
		c.settleWithin(time.Duration(o.wait))
	}
	return err
}
