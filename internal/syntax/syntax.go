// Package syntax reads the arguments of the deciding commands. Connections and scripts share
// it, so an argument means the same in both. Scripts accept fewer options.
package syntax

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"time"

	"limitd/algo"
)

const (
	// MaxID is the longest idempotency key, in bytes.
	MaxID = 128
	// MaxWait is the longest that a call may wait for admission.
	MaxWait = 10 * time.Minute

	// MaxQuoted is the most bytes of arguments that an error repeats.
	MaxQuoted = 128
)

// Quoted is an argument as an error may repeat it: bounded, with blanks for control characters.
func Quoted(b []byte) string {
	q := bytes.Clone(b[:min(len(b), MaxQuoted)])
	for i, c := range q {
		if c < ' ' || c == 0x7f {
			q[i] = ' '
		}
	}
	return string(q)
}

// Integer reads the argument called name as redis-cell does: an optional sign, then digits.
func Integer(name string, b []byte) (int64, error) {
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s: Couldn't parse as integer: %s", name, Quoted(b))
	}
	return n, nil
}

// Units reads a number of units to charge.
func Units(name string, b []byte) (int64, error) {
	n, err := Integer(name, b)
	if err != nil {
		return 0, err
	}
	return n, CheckCost(name, n)
}

// CheckCost validates a number of units to charge.
func CheckCost(name string, cost int64) error {
	if cost < 0 {
		return fmt.Errorf("%s must be 0 or more, not %d: use RL.REFUND to return units", name, cost)
	}
	return nil
}

// CheckID validates the idempotency key of a call.
func CheckID(id []byte, peek bool) error {
	switch {
	case len(id) == 0 || len(id) > MaxID:
		return fmt.Errorf("ID must have 1 to %d bytes, not %d", MaxID, len(id))
	case peek:
		return errors.New("ID cannot be used with PEEK, which charges nothing")
	}
	return nil
}

// Duration reads a duration, in ns.
func Duration(name string, b []byte, most time.Duration) (int64, error) {
	d, err := algo.ParseDuration(string(b), int64(most))
	if err != nil {
		return 0, errors.New(name + " " + err.Error())
	}
	return d, nil
}

// Throttle reads the three or four arguments that follow the key of CL.THROTTLE. As in
// redis-cell, each must be an integer before their meaning is checked.
func Throttle(args [][]byte) (limit algo.Limit, cost int64, err error) {
	names, n := [...]string{"max_burst", "count", "period", "quantity"}, [4]int64{3: 1}
	for i, arg := range args {
		if n[i], err = Integer(names[i], arg); err != nil {
			return limit, 0, err
		}
	}
	if limit, err = algo.NewThrottle(n[0], n[1], n[2]); err != nil {
		return limit, 0, err
	}
	return limit, n[3], limit.CheckCost(n[3])
}
