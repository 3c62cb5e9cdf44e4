package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"limitd/algo"
	"limitd/internal/calltrace"
	"limitd/internal/explain"
	"limitd/internal/osutil"
)

func newSimulate() *cobra.Command {
	var file, zone string
	var opts calltrace.Options
	var each bool
	c := &cobra.Command{
		Use:   "simulate LIMIT --trace FILE",
		Short: "Replay recorded calls against a limit",
		Long: `Replay the calls of FILE (- is standard input) against LIMIT: report how many are
allowed, the longest wait, and the most units in any one period. No server is
needed, and the file may have any length.

FILE is CSV (with commas, tabs, semicolons or |), JSON lines, or an nginx or Apache
access log, and may be gzipped. The time, cost and key columns are found by their
names or chosen with flags. Without a header, a line is time or time,cost.

A time is a number or a date. The cost defaults to 1; 0 is a peek and a negative
cost is a refund. Each key is limited separately. Assumptions about the file are
printed to standard error. See docs/simulate.md.`,
		Example: `  limitd simulate 100/1m --trace calls.csv
  limitd simulate 10r/s --trace access.log.gz
  limitd simulate 50000/day --trace usage.jsonl --key-column org --cost-column usage.tokens
  seq 0 0.1 120 | limitd simulate log:100/1m --trace -
  limitd simulate leaky:10/1s,queue=5 --trace calls.csv --each`,
		Args: withUsage(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			l, err := explain.ParseLimit(args[0])
			if err != nil {
				return err
			}
			name, in := "standard input", cmd.InOrStdin()
			if file != "-" {
				f, err := os.Open(file)
				if err != nil {
					return fmt.Errorf("--trace %s: %w", file, osutil.Cause(err))
				}
				defer f.Close()
				name, in = file, f
			}
			if zone != "" {
				if opts.Zone, err = algo.LoadZone(zone); err != nil {
					return fmt.Errorf("--time-zone: %w", err)
				}
			}
			// Warnings wait until the end, so that they cannot split a line of --each.
			var warnings strings.Builder
			opts.Warn = func(s string) { warnings.WriteString("limitd: warning: " + s + "\n") }
			trace, err := calltrace.NewReader(name, in, opts)
			if err != nil {
				return err
			}
			out := bufio.NewWriter(cmd.OutOrStdout())
			err = errors.Join(explain.Simulate(out, l, trace, each), out.Flush())
			fmt.Fprint(cmd.ErrOrStderr(), warnings.String())
			return err
		},
	}
	c.Flags().StringVar(&file, "trace", "", "the `FILE` with the calls, - for standard input")
	c.Flags().BoolVar(&each, "each", false, "also print each call; durations are in seconds, and -1 means never")
	c.Flags().StringVar(&opts.Time, "time-column", "", "`COLUMN` with the time: a name, or a position from 1")
	c.Flags().StringVar(&opts.Cost, "cost-column", "", "`COLUMN` with the cost, or none to charge 1 per call")
	c.Flags().StringVar(&opts.Key, "key-column", "", "`COLUMN` with the key, or none to replay all calls on one key")
	c.Flags().StringVar(&opts.Unit, "time-unit", "", "`UNIT` of numeric times: s, ms, us or ns (default: from the column's name or the number's size)")
	c.Flags().StringVar(&zone, "time-zone", "", "`ZONE` of times without an offset (default UTC)")
	c.Flags().StringVar(&opts.DateOrder, "date-order", "", "`ORDER` of dates like 03/04/2026: dmy or mdy")
	c.Flags().IntVar(&opts.Reorder, "reorder", calltrace.DefaultReorder, "sort rows that are up to this many `ROWS` late; 0 requires a sorted file")
	if err := c.MarkFlagRequired("trace"); err != nil {
		panic(err) // it has been added above
	}
	return c
}
