package limitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
)

// callForMap calls a command that replies with a map, of which the named field is 1 or 0.
func (c *remote) callForMap(cmd *cobra.Command, flag string, call []any) (fields cmdutil.Object, set bool, err error) {
	reply, err := c.Call(cmd.Context(), client.Timeout, call...)
	if err != nil {
		return nil, false, err
	}
	if fields, err = cmdutil.Pairs(reply); err != nil {
		return nil, false, err
	}
	set = fields.Number(flag) == 1
	fields.Set(flag, set)
	return fields, set, nil
}

// refund sends a check again, to undo it.
func (c *remote) refund(cmd *cobra.Command, check []any, id, hold string) error {
	reply, refunded, err := c.callForMap(cmd, "refunded", append(check, "REFUND"))
	if err != nil {
		return err
	}
	if why := reply.Get("warning"); why != "" {
		cmdutil.Warn(cmd, fmt.Sprint(why))
	}
	if !refunded {
		name := "ID " + id
		if id == "" {
			name = "hold " + hold
		}
		return c.Print(cmd, reply, fmt.Sprintf("nothing refunded: the check with %s was already refunded\n", name))
	}
	return c.Print(cmd, reply, "refunded "+numberOf(reply.Number("units"), "unit")+"\n")
}

// refuseEmpty keeps an unset shell variable from widening a correction, or from pointing it at
// another caller or period.
func refuseEmpty(cmd *cobra.Command, args []string, flag string) error {
	if f := cmd.Flags().Lookup(flag); f.Changed && f.Value.String() == "" {
		return fmt.Errorf("--%s is empty; nothing was changed", flag)
	}
	for i, arg := range args {
		name, value, isAttribute := strings.Cut(arg, "=")
		if name == "" || isAttribute && value == "" {
			return fmt.Errorf("argument %d is empty or has no value; nothing was changed", i+1)
		}
	}
	return nil
}

// NewAdjust returns `limitd adjust`.
func NewAdjust() *cobra.Command {
	c := &remote{}
	cmd := &cobra.Command{
		Use: "adjust POLICY RULE [NAME=VALUE...]", Short: "Add units to a caller's total, or take them off",
		Long: "Correct what a caller is billed. This changes no counter and no credits.",
		Example: `  limitd adjust api quota customer=acme --units -500 --id ticket-311 --note "billed twice"
  limitd adjust api quota customer=acme --units 20 --id ticket-312 --period 2026-10-31`,
		Args: cmdutil.WithUsage(cobra.MatchAll(cobra.MinimumNArgs(2), attributesFrom(2))), RunE: c.adjust,
	}
	c.AddFlags(cmd)
	cmd.Flags().Int64("units", 0, "`NUMBER` of units to add; a negative one takes them off")
	cmd.Flags().String("id", "", "`TOKEN`, such as a ticket's number, that makes the command safe to repeat")
	cmd.Flags().String("period", "", "`DATE` of the wrong charge, such as 2027-01-31 (default: now)")
	noteFlag(cmd)
	cmd.MarkFlagRequired("units")
	cmd.MarkFlagRequired("id")
	return cmd
}

func (c *remote) adjust(cmd *cobra.Command, args []string) error {
	if err := refuseEmpty(cmd, args, "period"); err != nil {
		return err
	}
	reply, adjusted, err := c.callForMap(cmd, "adjusted", withFlags(cmd, words(args, "RL.ADJUST"), "units", "UNITS", "id", "ID", "period", "PERIOD", "note", "NOTE"))
	if err != nil {
		return err
	}
	totals, err := cmdutil.Objects(reply.Get("totals"))
	if err != nil {
		return err
	}
	reply.Set("totals", totals)
	format := "adjusted %v by %s under ID %v\n"
	if !adjusted {
		format = "nothing adjusted: %v was already adjusted by %s under ID %v\n"
	}
	text := fmt.Sprintf(format, reply.Get("key"), numberOf(reply.Number("units"), "unit"), reply.Get("id"))
	for _, t := range totals {
		start, end := inSeconds(fmt.Sprint(t.Get("period_start"))), inSeconds(fmt.Sprint(t.Get("period_end")))
		text += fmt.Sprintf("  %v: %v used from %s to %s\n", t.Get("limit"), t.Get("used"), start, end)
	}
	return c.Print(cmd, reply, text)
}

// NewPurge returns `limitd purge`.
func NewPurge() *cobra.Command {
	c := &remote{}
	var yes bool
	cmd := &cobra.Command{
		Use: "purge POLICY [RULE] [NAME=VALUE...]", Short: "Delete what is stored about a caller, a rule or a policy",
		Long: "Delete counters, blocks, totals, credits and overrides. Without --yes, this says what it\nwould remove, and asks if it runs in a terminal. In a script, it then exits with 2 if there is anything.",
		Example: `  limitd purge api customer=acme
  limitd purge api quota --before 2026-01-01 --yes`,
		Args: cmdutil.WithUsage(cobra.MatchAll(cobra.MinimumNArgs(1), attributesFrom(2))),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := refuseEmpty(cmd, args, "before"); err != nil {
				return err
			}
			return c.purge(cmd, withFlags(cmd, words(args, "RL.PURGE"), "before", "BEFORE", "note", "NOTE"), yes)
		},
	}
	c.AddFlags(cmd)
	cmd.Flags().String("before", "", "remove only the totals of periods that had ended when this `DATE` began, in UTC")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "remove without asking")
	noteFlag(cmd)
	return cmd
}

// purged is the sum of the steps of a purge.
type purged struct {
	Removed   bool     `json:"removed"`
	Counters  int64    `json:"counters"`
	Totals    int64    `json:"totals"`
	Grants    int64    `json:"grants"`
	Credits   int64    `json:"credits"`
	Overrides int64    `json:"overrides"`
	Events    int64    `json:"events"`
	Budgets   []string `json:"budgets"`
	Warning   string   `json:"warning"`
}

func (p *purged) add(step cmdutil.Object) {
	p.Counters += step.Number("counters")
	p.Totals += step.Number("totals")
	p.Grants += step.Number("grants")
	p.Credits += min(step.Number("credits"), 1<<62-p.Credits)
	p.Overrides += step.Number("overrides")
	p.Events += step.Number("events")
	warning, _ := step.Get("warning").(string)
	p.Warning = cmp.Or(p.Warning, warning)
	budgets, _ := step.Get("budgets").([]any)
	for _, budget := range budgets {
		if name := fmt.Sprint(budget); !slices.Contains(p.Budgets, name) {
			p.Budgets = append(p.Budgets, name)
		}
	}
}

func (p purged) empty() bool { return p.Counters+p.Totals+p.Grants+p.Overrides+p.Events == 0 }

func (p purged) String() string {
	text := fmt.Sprintf("the counters of %s, %s, %s with %s, and %s", numberOf(p.Counters, "key"), numberOf(p.Totals, "total"),
		numberOf(p.Grants, "grant"), numberOf(p.Credits, "unspent credit"), numberOf(p.Overrides, "override"))
	if p.Events > 0 {
		text += ", and the keys and notes of " + numberOf(p.Events, "event")
	}
	if len(p.Budgets) > 0 {
		text += "; this includes what any policy has used of these budgets: " + strings.Join(p.Budgets, ", ")
	}
	return text
}

func (c *remote) purge(cmd *cobra.Command, call []any, yes bool) error {
	const nothing = "nothing to remove\n"
	if !yes {
		found, err := c.purgeSteps(cmd, call)
		if found.Warning != "" {
			cmdutil.Warn(cmd, found.Warning)
		}
		switch {
		case err != nil:
			return err
		case found.empty():
			return c.Print(cmd, found, nothing)
		case !onTerminal(cmd):
			return errors.Join(c.Print(cmd, found, fmt.Sprintf("would remove %v\n", found)), errors.New("nothing was removed; add --yes to remove this"))
		case !confirm(cmd, fmt.Sprintf("This removes %v. It cannot be undone.", found)):
			return errors.New("nothing was removed")
		}
	}
	done, err := c.purgeSteps(cmd, append(call, "CONFIRM", "yes"))
	if yes && done.Warning != "" { // otherwise the count has printed it
		cmdutil.Warn(cmd, done.Warning)
	}
	switch {
	case err != nil && !done.empty():
		return fmt.Errorf("the purge is not complete, and is safe to repeat; it has removed at least %v: %w", done, err)
	case err != nil:
		return err
	case done.empty():
		return c.Print(cmd, done, nothing)
	}
	return c.Print(cmd, done, fmt.Sprintf("removed %v\n", done))
}

// purgeSteps repeats a purge until its cursor is 0. After an error, the sum covers the steps before it.
func (c *remote) purgeSteps(cmd *cobra.Command, call []any) (purged, error) {
	sum := purged{Budgets: []string{}}
	for cursor := "0"; ; {
		step, removed, err := c.callForMap(cmd, "removed", append(slices.Clip(call), "CURSOR", cursor))
		if err != nil {
			return sum, err
		}
		sum.add(step)
		sum.Removed = sum.Removed || removed
		cursor = fmt.Sprint(step.Get("cursor"))
		if cursor == "0" {
			return sum, nil
		}
	}
}

func numberOf(n int64, noun string) string {
	if n != 1 && n != -1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
