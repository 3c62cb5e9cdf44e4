package limitcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
)

// throttleReply is the reply of CL.THROTTLE.
type throttleReply struct {
	Limited    bool  `json:"limited"`
	Limit      int64 `json:"limit"`
	Remaining  int64 `json:"remaining"`
	RetryAfter int64 `json:"retry_after"` // s; -1: not limited, or it can never pass
	ResetAfter int64 `json:"reset_after"` // s
}

// NewThrottle returns `limitd throttle`.
func NewThrottle() *cobra.Command {
	var c remote
	cmd := &cobra.Command{
		Use:   "throttle KEY BURST COUNT PERIOD [QTY]",
		Short: "Call CL.THROTTLE; exit with 0 if allowed, 1 if denied",
		Long: `Call CL.THROTTLE to charge QTY units (default 1) to KEY. The limit allows BURST+1
units at once and a sustained rate of COUNT per PERIOD seconds.

A QTY of 0 is a peek and a negative QTY is a refund. A BURST of -1 denies every call.`,
		Example: `  limitd throttle user:42 15 16 86400
  limitd throttle user:42 15 16 86400 && send-the-mail
  limitd throttle user:42 15 16 86400 -1`,
		Args: cmdutil.WithUsage(cobra.RangeArgs(4, 5)),
		RunE: func(cmd *cobra.Command, args []string) error {
			call := []any{"CL.THROTTLE"}
			for _, a := range args {
				call = append(call, a)
			}
			return decide(cmd, &c, parseThrottle, call...)
		},
	}
	c.AddFlags(cmd)
	return cmd
}

// QuantityIsNoFlag keeps a negative burst or quantity from being read as a flag: it moves
// the flags to the front and puts "--" before the other arguments.
func QuantityIsNoFlag(args []string) []string {
	negative := func(s string) bool { return len(s) > 1 && s[0] == '-' && strings.Trim(s[1:], "0123456789") == "" }
	if !slices.ContainsFunc(args, negative) || args[0] != "throttle" || slices.Contains(args, "--") {
		return args
	}
	known := NewThrottle().PersistentFlags()
	flags, rest := []string{args[0]}, []string{"--"}
	for i := 1; i < len(args); i++ {
		a := args[i]
		if len(a) < 2 || a[0] != '-' || negative(a) {
			rest = append(rest, a)
			continue
		}
		flags = append(flags, a)
		if f := known.Lookup(a[2:]); f != nil && f.NoOptDefVal == "" { // the next argument is its value
			if i++; i == len(args) {
				return flags // cobra reports the missing value
			}
			flags = append(flags, args[i])
		}
	}
	return append(flags, rest...)
}

func parseThrottle(reply any) (throttleReply, error) {
	var v [5]int64
	if !fill(v[:], reply) {
		return throttleReply{}, fmt.Errorf("unexpected reply %v: expected five integers from CL.THROTTLE", reply)
	}
	return throttleReply{v[0] == 1, v[1], v[2], v[3], v[4]}, nil
}

func (r throttleReply) denied() bool { return r.Limited }

func (r throttleReply) String() string {
	switch {
	case !r.Limited:
		return fmt.Sprintf("allowed: %d of %d left, full again in %s", r.Remaining, r.Limit, cmdutil.Readable(1000*r.ResetAfter))
	case r.RetryAfter < 0:
		return fmt.Sprintf("denied: more than the limit of %d can never pass", r.Limit)
	default:
		return fmt.Sprintf("denied: %d of %d left, retry in %s", r.Remaining, r.Limit, cmdutil.Readable(1000*r.RetryAfter))
	}
}
