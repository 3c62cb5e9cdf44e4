package limitcmd

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/limiter"
)

var usageColumns = []string{
	"policy", "rule", "key", "limit", "capacity", "used", "held", "credits", "credits_used", "period_start", "period_end", "blocked_until", "state",
}

// maxTableRows bounds the output that has to be held in memory.
const maxTableRows = 100_000

// NewUsage returns `limitd usage`.
func NewUsage() *cobra.Command {
	c := &remote{}
	var format string
	var ended bool
	cmd := &cobra.Command{
		Use: "usage POLICY [RULE] [NAME=VALUE...]", Short: "List what callers have used",
		Example: `  limitd usage api --over 80
  limitd usage login --state blocked
  limitd usage api quota --ended --format csv > invoice.csv`,
		Args: cmdutil.WithUsage(cobra.MatchAll(cobra.MinimumNArgs(1), attributesFrom(2))),
		RunE: func(cmd *cobra.Command, args []string) error {
			call := []any{"RL.USAGE", args[0]}
			if len(args) > 1 && attributesFrom(1)(cmd, args) != nil {
				call = append(call, "RULE")
			}
			call = withFlags(cmd, words(args[1:], call...), "state", "STATE", "over", "OVER", "period", "PERIOD", "ended-from", "ENDEDFROM", "ended-before", "ENDEDBEFORE")
			if ended {
				call = append(call, "ENDED", "yes")
			}
			err := c.printUsage(cmd, append(call, "COUNT", limiter.MaxUsagePage, "CURSOR"), format)
			if ended && lacksOption(err, "ENDED") {
				return errors.New("the node's release does not know --ended: upgrade it")
			}
			if cmd.Flags().Changed("ended-from") && lacksOption(err, "ENDEDFROM") {
				return errors.New("the node's release does not know --ended-from and --ended-before: upgrade it")
			}
			return err
		},
	}
	c.AddFlags(cmd)
	cmd.Flags().String("state", "all", "`STATE` of the rows: blocked, exhausted, credited or all")
	cmd.Flags().Int("over", 0, "list only keys that have used at least this `PERCENT` of a limit")
	cmd.Flags().String("period", "current", "`PERIOD`: current, previous, or the one that a date such as 2027-01-31 lies in")
	cmd.Flags().BoolVar(&ended, "ended", false, "list every kept total whose period has ended")
	cmd.Flags().String("ended-from", "", "list the totals of periods that ended on this `DATE` or later, in UTC")
	cmd.Flags().String("ended-before", "", "the first `DATE` after the range of --ended-from; today at the latest")
	cmd.MarkFlagsRequiredTogether("ended-from", "ended-before")
	cmd.Flags().StringVar(&format, "format", "table", "`FORMAT`: table, csv or jsonl")
	return cmd
}

// lacksOption reports whether a node has answered with a syntax of RL.USAGE that lacks an option.
func lacksOption(err error, name string) bool {
	text, _ := client.ErrorReply(err)
	return strings.HasPrefix(text, "ERR use RL.USAGE") && !strings.Contains(text, "["+name+" ")
}

func (c *remote) printUsage(cmd *cobra.Command, call []any, format string) error {
	out := bufio.NewWriter(cmd.OutOrStdout())
	defer out.Flush()
	var all []cmdutil.Object
	var each func(cmdutil.Object) error
	table, lines := csv.NewWriter(out), json.NewEncoder(out)
	switch {
	case c.JSON && format != "table":
		return errors.New("give --json or --format, not both")
	case format == "csv":
		table.Write(usageColumns)
		each = func(row cmdutil.Object) error { return table.Write(csvCells(row)) }
	case format == "jsonl":
		each = func(row cmdutil.Object) error { return lines.Encode(row) }
	case format == "table":
		each = func(row cmdutil.Object) error {
			if all = append(all, row); len(all) > maxTableRows {
				return fmt.Errorf("there are more than %d rows; select fewer, or use --format csv or jsonl", maxTableRows)
			}
			return nil
		}
	default:
		return fmt.Errorf("--format %.20q is unknown: use table, csv or jsonl", format)
	}
	err := c.pages(cmd, call, func(rows []cmdutil.Object) (err error) {
		for i := 0; i < len(rows) && err == nil; i++ {
			err = each(rows[i])
		}
		return err
	})
	switch {
	case err != nil:
		out.Reset(cmd.OutOrStdout()) // a listing that fails at once prints no header
		return err
	case format != "table":
		table.Flush()
		return errors.Join(table.Error(), out.Flush())
	case c.JSON:
		return cmdutil.PrintJSON(out, append([]cmdutil.Object{}, all...))
	}
	slices.SortStableFunc(all, func(a, b cmdutil.Object) int { return int(min(1, max(-1, b.Number("used")-a.Number("used")))) })
	return printListing(out, all)
}

// formula finds text that a spreadsheet would evaluate: at the start of a cell, or after a
// semicolon, which separates the cells in some locales.
var formula = regexp.MustCompile(`(^|;)([\s"]*[-=+@＝＋－＠])`)

func csvCells(row cmdutil.Object) (cells []string) {
	for _, name := range usageColumns {
		switch value := row.Get(name).(type) {
		case string:
			cells = append(cells, formula.ReplaceAllString(value, "$1'$2"))
		case nil:
			cells = append(cells, "")
		default:
			cells = append(cells, fmt.Sprint(value))
		}
	}
	return cells
}
