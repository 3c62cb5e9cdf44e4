package syntax

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Option is a keyword that may follow the fixed arguments of a deciding command.
type Option uint16

// The options, named as their keywords.
const (
	Cost Option = 1 << iota
	Costs
	Peek
	ID
	Trace
	Force
	IDTTL
	Wait
	Hold
	Min
	TTL
	Refund
	WithHeaders
	NewID // it gives ID too
)

type optionSyntax struct {
	Option
	name, usage string
	values      int
	needs       string
}

var optionTable = []optionSyntax{
	{Cost, "cost", "COST n", 1, "a value: the units to charge, 0 or more"},
	{Costs, "costs", "COSTS n1 n2 ...", 0, ""},
	{Peek, "peek", "PEEK", 0, ""},
	{ID, "id", "ID token", 1, "a value: the token of the call"},
	{Trace, "trace", "TRACE", 0, ""},
	{Force, "force", "FORCE", 0, ""},
	{IDTTL, "idttl", "IDTTL duration", 1, "a duration, such as 1h"},
	{Wait, "wait", "WAIT duration", 1, "a duration, such as 500ms"},
	{Hold, "hold", "HOLD name ttl", 2, "a name and a ttl, as in HOLD job-17 30s"},
	{Min, "min", "MIN n", 1, "a value: the fewest units to accept"},
	{TTL, "ttl", "TTL duration", 1, "a duration, such as 1s"},
	{Refund, "refund", "REFUND", 0, ""},
	{WithHeaders, "withheaders", "WITHHEADERS", 0, ""},
	{NewID, "newid", "NEWID token", 1, "a value: the token of the call"},
}

// Options are the options of one command.
type Options struct {
	MaxHold time.Duration // bounds ttls; set it before Read

	Given       Option
	Cost        int64    // 1 unless it is given; also MIN
	Costs       [][]byte // one for each limit; nil: Cost for all
	ID, Hold    []byte
	TTL         int64 // of the hold or lease
	IDTTL, Wait int64
}

// Has reports whether any of the options in x was given.
func (o *Options) Has(x Option) bool { return o.Given&x != 0 }

// Read reads options, each at most once and in any order. COSTS takes one value per limit.
func (o *Options) Read(args [][]byte, allowed Option, limits int) (err error) {
	for o.Cost = 1; len(args) > 0 && err == nil; {
		i := slices.IndexFunc(optionTable, func(x optionSyntax) bool {
			return len(args[0]) == len(x.name) && strings.EqualFold(string(args[0]), x.name)
		})
		if i < 0 && allowed&Hold != 0 { // do not repeat what may be a secret
			name, _, _ := strings.Cut(Quoted(args[0]), "=")
			return fmt.Errorf("unknown option %s, use name=value first, then %s", name, allowed.usage())
		}
		if i < 0 {
			return fmt.Errorf("unknown option %s, use %s", Quoted(args[0]), allowed.usage())
		}
		x := optionTable[i]
		switch {
		case allowed&x.Option == 0 || o.Has(x.Option) || x.Option <= Costs && o.Has(Cost|Costs) || x.Option == NewID && o.Has(ID):
			return fmt.Errorf("unexpected %s: use %s, each at most once", Quoted(args[0]), allowed.usage())
		case x.Option == Costs && len(args) <= limits:
			return fmt.Errorf("COSTS needs a value for each of the %d limits", limits)
		case x.Option == Costs:
			x.values = limits
		case len(args) <= x.values:
			return fmt.Errorf("%s needs %s", strings.ToUpper(x.name), x.needs)
		}
		err, args = o.Set(x.Option, args[1:1+x.values]), args[1+x.values:]
	}
	if o.Cost < 0 && allowed&Refund != 0 {
		return fmt.Errorf("COST must be 0 or more, not %d: to undo a check, send it again with its ID and REFUND", o.Cost)
	}
	return err
}

// Set gives an option its values.
func (o *Options) Set(x Option, values [][]byte) (err error) {
	switch o.Given |= x; x {
	case Cost:
		o.Cost, err = Units("COST", values[0])
	case Costs:
		o.Costs = values
	case ID, NewID:
		o.Given |= ID
		o.ID, err = values[0], CheckID(values[0], false)
	case IDTTL:
		o.IDTTL, err = Duration("IDTTL", values[0], o.MaxHold)
	case Wait:
		if s := string(values[0]); s != "0" && s != "0s" && s != "0ms" {
			o.Wait, err = Duration("WAIT", values[0], MaxWait)
		}
	case Min:
		o.Cost, err = Integer("MIN", values[0])
	case TTL:
		o.TTL, err = Duration("TTL", values[0], o.MaxHold)
	case Hold:
		o.Hold = values[0]
		o.TTL, err = Duration("ttl", values[1], o.MaxHold)
	}
	return err
}

func (allowed Option) usage() string {
	var all []string
	for _, x := range optionTable {
		if allowed&x.Option != 0 {
			all = append(all, x.usage)
		}
	}
	return strings.Replace(strings.Join(all, ", "), ", COSTS", " or COSTS", 1)
}
