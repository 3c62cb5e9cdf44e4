package limitcmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/algo"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/cli/explain"
)

// NewExplain returns `limitd explain`.
func NewExplain() *cobra.Command {
	var at, file string
	var nonVoters int64
	c := &cobra.Command{
		Use:   "explain LIMIT [LIMIT ...]",
		Short: "Describe a limit and its worst case",
		Long: `Describe each LIMIT: what it allows, its worst case within one period, how long
denied clients wait, when it resets, and its memory per key. No server is needed.

A limit is written [algorithm:]limit/period[,option...]. The algorithms are gcra
(the default), token, leaky, fixed, sliding and log. See docs/limits.md.

With --policy instead, list the units by which regional nodes can exceed each limit.`,
		Example: `  limitd explain 100/1m
  limitd explain log:3/10m sliding:3/10m
  limitd explain fixed:1000/day,tz=Asia/Dhaka --at 2026-03-28T12:00:00Z
  limitd explain --policy policies.toml --non-voters 4`,
		Args: cmdutil.WithUsage(func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("policy") {
				return nil
			}
			return cobra.MinimumNArgs(1)(cmd, args)
		}),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("policy") || cmd.Flags().Changed("non-voters") {
				return explainPolicies(cmd, file, nonVoters, len(args) > 0 || at != "")
			}
			date, err := dateOf(at)
			if err != nil {
				return err
			}
			limits, err := parseLimits(args)
			if err != nil {
				return err
			}
			var b strings.Builder
			for i, l := range limits {
				if i > 0 {
					b.WriteByte('\n')
				}
				explain.Describe(&b, l, date)
			}
			_, err = cmd.OutOrStdout().Write([]byte(b.String()))
			return err
		},
	}
	c.Flags().StringVar(&at, "at", "", "show calendar windows as of `TIME` (RFC 3339; default: now)")
	c.Flags().StringVar(&file, "policy", "", "show the regional excess of the policies in this `FILE` or directory")
	c.Flags().Int64Var(&nonVoters, "non-voters", 2, "with --policy, the `NUMBER` of non-voters")
	return c
}

func explainPolicies(cmd *cobra.Command, file string, nonVoters int64, hasLimits bool) error {
	if file == "" || hasLimits {
		return errors.New("give either limits, or --policy with a file and optionally --non-voters")
	}
	if nonVoters < 0 || nonVoters > 1000 {
		return fmt.Errorf("--non-voters %d: it must be from 0 to 1000", nonVoters)
	}
	_, doc, err := cmdutil.LoadPolicies(cmd, file)
	if err != nil {
		return err
	}
	return explain.Regional(cmd.OutOrStdout(), doc, nonVoters)
}

// dateOf reads the flag --at.
func dateOf(at string) (int64, error) {
	if at == "" {
		return time.Now().UnixNano(), nil
	}
	ns, err := explain.ParseDate(at)
	if err != nil {
		return 0, fmt.Errorf("--at %s: %w", at, err)
	}
	return ns, nil
}

// parseLimits reads all of them, or says what is wrong with each that is wrong.
func parseLimits(args []string) (limits []algo.Limit, err error) {
	var errs []error
	for _, a := range args {
		l, err := explain.ParseLimit(a)
		limits, errs = append(limits, l), append(errs, err)
	}
	return limits, errors.Join(errs...)
}
