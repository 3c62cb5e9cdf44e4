package check

import (
	"strconv"
	"strings"

	"limitd/jepsen/check/model"
	"limitd/trace"
)

// verb is the kind of a client's command. Commands with one verb have the same form of reply.
type verb int

const (
	verbOther verb = iota // unknown to the model, or with arguments that do not parse
	verbThrottle
	verbTake
	verbTakeAll
	verbList
	verbReset
	verbExists
	verbType
	verbTTL
	verbPTTL
	verbFlush
	verbFlushAll
)

var verbs = map[string]verb{
	"CL.THROTTLE": verbThrottle,
	"RL.THROTTLE": verbThrottle,
	"RL.TAKE":     verbTake,
	"RL.PEEK":     verbTake,
	"RL.REFUND":   verbTake,
	"RL.TAKEALL":  verbTakeAll,
	"RL.LIST":     verbList,
	"DEL":         verbReset,
	"UNLINK":      verbReset,
	"RL.RESET":    verbReset,
	"EXISTS":      verbExists,
	"TYPE":        verbType,
	"TTL":         verbTTL,
	"PTTL":        verbPTTL,
	"FLUSHDB":     verbFlush,
	"FLUSHALL":    verbFlushAll,
}

// parseCommand sets the fields that describe the operation's command. A command that it does not
// understand gets verbOther and no parts, and its reply is not compared with the model.
//
// The parsers below report whether the arguments were valid.
func (o *op) parseCommand() {
	if len(o.invoke.Cmd) == 0 {
		return
	}
	name := strings.ToUpper(o.invoke.Cmd[0])
	o.verb = verbs[name]
	if o.verb == verbOther || o.isFlush() {
		return // no argument matters
	}
	valid := o.parseArguments(name, o.invoke.Cmd[1:])
	if !valid {
		o.verb = verbOther
		o.parts = nil
	}
}

func (o *op) parseArguments(name string, args []string) bool {
	if len(args) == 0 {
		return false
	}
	switch o.verb {
	case verbThrottle:
		return o.parseThrottle(args)
	case verbTake:
		return o.parseTake(name, 1, args)
	case verbTakeAll:
		count, err := strconv.Atoi(args[0])
		if err != nil {
			return false
		}
		return o.parseTake(name, count, args[1:])
	case verbList:
		if len(args) > 1 {
			return false
		}
	}
	for _, arg := range args { // the remaining commands take only keys
		o.addKey(arg)
	}
	return true
}

// addKey adds the key that an argument names, and returns it.
func (o *op) addKey(arg string) key {
	k := key{o.namespace(), trace.Key([]byte(arg))}
	o.keys = appendUnique(o.keys, k)
	return k
}

// parseThrottle parses the arguments of
//
//	CL.THROTTLE key max_burst count period [quantity]
func (o *op) parseThrottle(args []string) bool {
	k := o.addKey(args[0])
	var maxBurst, count, period int64
	quantity := int64(1)
	numbers := []*int64{&maxBurst, &count, &period, &quantity}
	for i, arg := range args[1:] {
		n, err := strconv.ParseInt(arg, 10, 64)
		if err != nil || i >= len(numbers) {
			return false
		}
		*numbers[i] = n
	}
	o.throttle = model.Call{Interval: model.Interval(count, period), Burst: maxBurst + 1, Cost: quantity}
	if o.throttle.Interval < 1 || o.throttle.Burst < 1 { // also if count or period is missing
		return false
	}
	limit := model.ThrottleLimit(o.throttle.Interval, o.throttle.Burst)
	o.parts = []part{{record: k.record(limit.Identity), limit: limit, cost: quantity}}
	return true
}

// parseTake parses one of these commands, which has count limits, from its first key on:
//
//	RL.TAKE|RL.PEEK key limit [COST n] [PEEK] [ID token]
//	RL.REFUND key limit n [ID token]
//	RL.TAKEALL count key limit [key limit ...] [COST n|COSTS n1 ...] [PEEK] [ID token]
func (o *op) parseTake(name string, count int, args []string) bool {
	if count < 1 || count > len(args)/2 {
		return false
	}
	for range count {
		limit, err := model.ParseLimit(args[1])
		if err != nil {
			return false
		}
		k := o.addKey(args[0])
		o.parts = append(o.parts, part{record: k.record(limit.Identity), limit: limit, cost: 1})
		args = args[2:]
	}
	switch name {
	case "RL.PEEK":
		o.peek = true
	case "RL.REFUND":
		if len(args) == 0 {
			return false
		}
		units, err := strconv.ParseInt(args[0], 10, 64)
		if err != nil {
			return false
		}
		o.parts[0].cost = -units
		args = args[1:]
	}
	return o.parseOptions(args)
}

func (o *op) parseOptions(args []string) bool {
	for len(args) > 0 {
		name := strings.ToUpper(args[0])
		valueCount := 1
		switch name {
		case "COSTS":
			valueCount = len(o.parts)
		case "PEEK":
			valueCount = 0
		}
		if len(args) < 1+valueCount {
			return false
		}
		values := args[1 : 1+valueCount]
		args = args[1+valueCount:]
		switch name {
		case "COST", "COSTS":
			valid := o.parseCosts(values)
			if !valid {
				return false
			}
		case "PEEK":
			o.peek = true
		case "ID":
			o.token = trace.Key([]byte(values[0]))
		default:
			return false
		}
	}
	return true
}

// parseCosts sets the parts' costs, from one value for each or one for all.
func (o *op) parseCosts(values []string) bool {
	for i := range o.parts {
		cost, err := strconv.ParseInt(values[i%len(values)], 10, 64)
		if err != nil {
			return false
		}
		o.parts[i].cost = cost
	}
	return true
}
