package limitcmd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"limitd/algo"
	"limitd/internal/base/osutil"
	"limitd/internal/cli/calltrace"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/cli/explain"
	"limitd/internal/config"
)

// NewSimulate returns `limitd simulate`.
func NewSimulate() *cobra.Command {
	var file, zone string
	var opts calltrace.Options
	var each, gateway bool
	var proxies []string
	var subject simulated
	c := &cobra.Command{
		Use:   "simulate LIMIT --trace FILE",
		Short: "Replay recorded calls against a limit or a policy",
		Long: `Replay the calls of FILE (- is standard input) against LIMIT: report how many are
allowed, the longest wait, and the most units in any one period. No server is
needed, and the file may have any length.

FILE is CSV (with commas, tabs, semicolons or |), JSON lines, or an access log of nginx,
Apache, HAProxy, Envoy, Istio, Traefik, Caddy, AWS load balancers, CloudFront or
Cloudflare. It may be gzipped, or the output of docker logs. The time, cost and key
columns are found by their names or chosen with flags.
Without a header, a line is time or time,cost.

A time is a number or a date. The cost defaults to 1; 0 is a peek and a negative
cost is a refund. Each key is limited separately. Assumptions about the file are
printed to standard error.

With --policy instead of LIMIT, columns become attributes. The report says whom each
rule would deny, and suggests limits. See docs/simulate.md.`,
		Example: `  limitd simulate 100/1m --trace calls.csv
  limitd simulate 10r/s --trace access.log.gz
  limitd simulate --policy policies.toml --name login --trace access.log
  limitd simulate 50000/day --trace usage.jsonl --key-column org --cost-column usage.tokens
  seq 0 0.1 120 | limitd simulate log:100/1m --trace -
  limitd simulate leaky:10/1s,queue=5 --trace calls.csv --each`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("policy") {
				return nil // see prepare
			}
			return cmdutil.WithUsage(cobra.ExactArgs(1))(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if file == "-" && subject.file == "-" {
				return errors.New("--policy and --trace cannot both be standard input")
			}
			// Warnings wait until the end, so that they cannot split a line of --each.
			var warnings strings.Builder
			opts.Warn = func(s string) { warnings.WriteString("limitd: warning: " + s + "\n") }
			replay, err := subject.prepare(cmd, args, &opts)
			if err != nil {
				return err
			}
			in, name, err := cmdutil.OpenInput(cmd, file)
			if err != nil {
				return fmt.Errorf("--trace %s: %w", file, osutil.Cause(err))
			}
			defer in.Close()
			if zone != "" {
				if opts.Zone, err = algo.LoadZone(zone); err != nil {
					return fmt.Errorf("--time-zone: %w", err)
				}
			}
			if cmd.Flags().Changed("gateway") {
				opts.Gateway = &gateway
			}
			ranges := strings.Fields(strings.ReplaceAll(strings.Join(proxies, ","), ",", " "))
			opts.Proxies, err = config.HTTP{TrustedProxies: ranges}.Proxies()
			if err != nil {
				return fmt.Errorf("--trusted-proxies: %w", err)
			}
			trace, err := calltrace.NewReader(name, in, opts)
			if err != nil {
				return err
			}
			out := bufio.NewWriter(cmd.OutOrStdout())
			err = errors.Join(replay(out, trace, each), out.Flush())
			fmt.Fprint(cmd.ErrOrStderr(), warnings.String())
			return err
		},
	}
	c.Flags().StringVar(&file, "trace", "", "the `FILE` with the calls, - for standard input")
	c.Flags().BoolVar(&each, "each", false, "also print each call; durations are in seconds, and -1 means never")
	c.Flags().StringVar(&opts.Time, "time-column", "", "`COLUMN` with the time: a name, or a position from 1")
	c.Flags().StringVar(&opts.Cost, "cost-column", "", "`COLUMN` with the cost, or none to charge 1 per call")
	c.Flags().StringVar(&opts.Key, "key-column", "", "`COLUMN` with the key, or none to replay all calls on one key")
	c.Flags().StringVar(&opts.Unit, "time-unit", "", "`UNIT` of numeric times: s, ms, us, ns, or day for a spreadsheet's dates (default: from the column's name or the number's size)")
	c.Flags().StringVar(&zone, "time-zone", "", "`ZONE` of times without an offset (default UTC)")
	c.Flags().StringVar(&opts.DateOrder, "date-order", "", "`ORDER` of dates like 03/04/2026: dmy or mdy")
	c.Flags().IntVar(&opts.Reorder, "reorder", calltrace.DefaultReorder, "sort rows that are up to this many `ROWS` late; 0 requires a sorted file")
	c.Flags().IntVar(&opts.Hops, "proxy-hops", 0, "the client is the `N`th address from the end of a forwarded-for list (default 1)")
	c.Flags().StringArrayVar(&proxies, "trusted-proxies", nil, "the `RANGES` of http.trusted_proxies, separated by commas, to find the client in a forwarded-for list")
	c.Flags().BoolVar(&gateway, "gateway", false, "read each row as forward-auth reads a request (default: if the file has HTTP requests)")
	subject.flags(c)
	if err := c.MarkFlagRequired("trace"); err != nil {
		panic(err) // it has been added above
	}
	return c
}

// simulated is what a trace is replayed against: a policy, or else a limit.
type simulated struct {
	file string
	explain.PolicyOptions
}

func (s *simulated) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&s.file, "policy", "", "replay against a policy of this `FILE` instead of a limit")
	f.StringVar(&s.Name, "name", "", "the `POLICY`, if the file has several")
	f.StringArrayVar(&s.Columns, "attribute", nil, "`NAME=COLUMN` takes an attribute from a column of another name; may be repeated")
	f.StringArrayVar(&s.Values, "set", nil, "`NAME=VALUE` gives every call this attribute; may be repeated")
	f.StringVar(&s.Status, "status-column", "", "`COLUMN` with the outcome: an HTTP status, ok or fail")
	f.StringArrayVar(&s.Failures, "failure", []string{"4xx", "5xx"}, "the HTTP `STATUSES` that are failures, separated by commas")
}

type replayFunc func(w io.Writer, trace *calltrace.Reader, each bool) error

// prepare reads the limit or the policy, and adds the columns that it needs to opts.
func (s *simulated) prepare(cmd *cobra.Command, args []string, opts *calltrace.Options) (_ replayFunc, err error) {
	switch {
	case !cmd.Flags().Changed("policy"):
		for _, flag := range []string{"name", "attribute", "set", "status-column", "failure"} {
			if cmd.Flags().Changed(flag) {
				return nil, fmt.Errorf("--%s needs --policy", flag)
			}
		}
		l, err := explain.ParseLimit(args[0])
		return func(w io.Writer, trace *calltrace.Reader, each bool) error {
			return explain.Simulate(w, l, trace, each)
		}, err
	case len(args) > 0:
		return nil, errors.New("give a LIMIT or --policy, not both; --name chooses a policy")
	case opts.Key != "":
		return nil, errors.New("a policy makes its own keys: use --attribute NAME=COLUMN instead of --key-column")
	}
	if s.Text, s.Document, err = cmdutil.LoadPolicies(cmd, s.file); err != nil {
		return nil, err
	}
	s.Warn, s.Failures = opts.Warn, strings.Split(strings.Join(s.Failures, ","), ",")
	replay, err := explain.NewPolicyReplay(s.PolicyOptions)
	if err != nil {
		return nil, err
	}
	opts.Fields, opts.Query = replay.Fields(), replay.UsesQuery()
	return replay.Run, nil
}
