package limitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/algo"
	"limitd/internal/cli/cmdutil"
	"limitd/limiter"
)

// checkReply is the reply of RL.CHECK.
type checkReply struct {
	takeReply
	Rule   string `json:"rule"`
	Reason string `json:"reason"`
	Flags  []any  `json:"flags"`
}

// NewCheck returns `limitd check`.
func NewCheck() *cobra.Command {
	var (
		c                     remote
		cost                  int64
		peek, explain, refund bool
		id, hold, ttl, wait   string
	)
	cmd := &cobra.Command{
		Use:   "check POLICY [NAME=VALUE...]",
		Short: "Call RL.CHECK; exit with 0 if allowed, 1 if denied",
		Example: `  limitd check otp phone=01712345678 ip=203.0.113.7 && send-the-code
  limitd check otp phone=01712345678 ip=203.0.113.7 --explain
  limitd check api customer=acme --cost 200 --id job-7 --refund`,
		Args: cmdutil.WithUsage(cobra.MatchAll(cobra.MinimumNArgs(1), attributesFrom(1))),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case cost < 0:
				return fmt.Errorf("--cost must be 0 or more, not %d: to undo a check, repeat it with its --id and --refund", cost)
			case refund && (id == "" && hold == "" || peek || explain):
				return errors.New("--refund needs the --id or the --hold of the check, and cannot be used with --peek or --explain")
			case explain:
				return c.Show(cmd, printExplanation, append(words(args, "RL.EXPLAIN"), "COST", cost)...)
			}
			call := append(words(args, "RL.CHECK"), "COST", cost)
			if peek {
				call = append(call, "PEEK")
			}
			for flag, option := range map[string][]any{"id": {"ID", id}, "hold": {"HOLD", hold, ttl}, "wait": {"WAIT", wait}} {
				if cmd.Flags().Changed(flag) && (flag != "wait" || !refund) {
					call = append(call, option...)
				}
			}
			if refund {
				return c.refund(cmd, call, id, hold)
			}
			d, _ := algo.ParseDuration(wait, int64(limiter.MaxWait)) // the node reports a bad value
			c.wait = time.Duration(d)
			return decide(cmd, &c, parseCheck, call...)
		},
	}
	c.AddFlags(cmd)
	cmd.Flags().Int64Var(&cost, "cost", 1, "units to charge")
	cmd.Flags().BoolVar(&peek, "peek", false, "decide without charging")
	cmd.Flags().BoolVar(&explain, "explain", false, "show each rule's key and usage instead, without charging")
	cmd.Flags().StringVar(&id, "id", "", "idempotency key; a retry with the same `TOKEN` is not charged again")
	cmd.Flags().BoolVar(&refund, "refund", false, "undo the same check that was made with this --id or --hold")
	cmd.Flags().StringVar(&hold, "hold", "", "reserve under this `NAME`, to be settled with RL.COMMIT or RL.CANCEL")
	cmd.Flags().StringVar(&ttl, "ttl", "30s", "`DURATION` after which the hold expires")
	cmd.Flags().StringVar(&wait, "wait", "", "wait up to this `DURATION` for admission")
	return cmd
}

// attributesFrom requires NAME=VALUE from the given argument on.
func attributesFrom(first int) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		for i := first; i < len(args); i++ {
			if !strings.Contains(args[i], "=") && args[i] != "*" {
				return fmt.Errorf("argument %d must be NAME=VALUE", i+1)
			}
		}
		return nil
	}
}

// words returns the command followed by args.
func words(args []string, command ...any) []any {
	for _, arg := range args {
		command = append(command, arg)
	}
	return command
}

func parseCheck(reply any) (r checkReply, err error) {
	list, _ := reply.([]any)
	if r.takeReply, err = parseTake(reply); err != nil || len(list) < 10 {
		return r, fmt.Errorf("unexpected reply %v from RL.CHECK", reply)
	}
	r.Rule, r.Reason = fmt.Sprint(list[7]), fmt.Sprint(list[8])
	r.Flags, _ = list[9].([]any)
	return r, nil
}

func (r checkReply) String() string {
	switch {
	case r.Reason == "banned" && r.RetryAfterMS < 0:
		return "denied: banned"
	case r.Reason == "banned":
		return "denied: banned for another " + cmdutil.Readable(r.RetryAfterMS)
	case !r.Allowed && r.RetryAfterMS < 0:
		return fmt.Sprintf("denied by rule %s (%s): this call cannot pass under the present limits", r.Rule, r.Reason)
	case !r.Allowed:
		return fmt.Sprintf("denied by rule %s (%s): retry in %s", r.Rule, r.Reason, cmdutil.Readable(r.RetryAfterMS))
	}
	var notes []string
	if r.Reason != "ok" {
		notes = append(notes, r.Reason)
	}
	if r.Limit >= 0 {
		notes = append(notes, fmt.Sprintf("%d of %d left under rule %s", r.Remaining, r.Limit, r.Rule))
	}
	if r.DelayMS > 0 {
		notes = append(notes, "wait "+cmdutil.Readable(r.DelayMS)+" before acting")
	}
	for _, flag := range r.Flags {
		notes = append(notes, fmt.Sprint("flagged by ", flag))
	}
	return "allowed: " + cmp.Or(strings.Join(notes, "; "), "no limit applies")
}

func printExplanation(w io.Writer, rules []cmdutil.Object) error {
	var b strings.Builder
	for _, r := range rules {
		name := cmp.Or(fmt.Sprint(r.Get("rule")), "ban")
		if mode := r.Get("mode"); mode != "enforce" {
			name += fmt.Sprintf(" (%v)", mode)
		}
		switch wait, _ := r.Get("retry_after_ms").(int64); {
		case r.Get("result") == "skip":
			fmt.Fprintf(&b, "%s: skipped: %v\n", name, r.Get("reason"))
		case wait == 0:
			fmt.Fprintf(&b, "%s: allows %v\n", name, r.Get("key"))
		case wait < 0:
			fmt.Fprintf(&b, "%s: always denies %v (%v)\n", name, r.Get("key"), r.Get("reason"))
		default:
			fmt.Fprintf(&b, "%s: denies %v for %s (%v)\n", name, r.Get("key"), cmdutil.Readable(wait), r.Get("reason"))
		}
		limits, _ := r.Get("limits").([]cmdutil.Object)
		for _, l := range limits {
			fmt.Fprintf(&b, "  %v: %v of %v left, %v held\n", l.Get("limit"), l.Get("remaining"), l.Get("capacity"), l.Get("held"))
		}
		notes, _ := r.Get("notes").([]any)
		for _, note := range notes {
			fmt.Fprintf(&b, "  %s\n", cmdutil.ReadableNote(fmt.Sprint(note)))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
