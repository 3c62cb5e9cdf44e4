package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/base/osutil"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
)

func newClusterCalendar(c *remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "calendar [OFFSET | --sync]",
		Short: "Show or correct the cluster's date",
		Long: `Show or correct the date that calendar windows, such as fixed:1000/day, follow.

The date is cluster time plus an offset. OFFSET replaces that offset: give
milliseconds or a duration such as -6h. Setting the same offset twice is harmless.
Usage in the current windows carries over to the windows of the new date.`,
		Example: `  limitd cluster calendar
  limitd cluster calendar --sync
  limitd cluster calendar -6h`,
		DisableFlagParsing: true, // a negative OFFSET looks like a flag
	}
	sync := cmd.Flags().Bool("sync", false, "set the date to the median of the voters' wall clocks")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		args, err := parseWithNegatives(cmd, args)
		if err != nil {
			return err
		}
		var offset int64
		switch {
		case cmd.Flags().Changed("help"):
			return cmd.Help()
		case len(args) > 1 || len(args) == 1 && *sync:
			return errors.New("give either one OFFSET or --sync")
		case len(args) == 1:
			offset, err = parseCalendarOffset(args[0])
		case *sync:
			offset, err = c.syncedOffset(cmd.Context())
		default:
			return c.showCalendar(cmd)
		}
		if err != nil {
			return err
		}
		if _, err := c.Call(cmd.Context(), client.Timeout, "RL.CLUSTER", "CALENDAR", offset); err != nil {
			return err
		}
		return c.printCalendar(cmd, []cmdutil.Pair{{Name: "offset_ms", Value: offset}})
	}
	return cmd
}

var negativeNumber = regexp.MustCompile(`^-[0-9.]`)

// parseWithNegatives parses the flags and returns the arguments, negative numbers first.
func parseWithNegatives(cmd *cobra.Command, words []string) (args []string, err error) {
	var rest []string
	isValue := false // of the flag before it
	for _, word := range words {
		if !isValue && negativeNumber.MatchString(word) {
			args = append(args, word)
			continue
		}
		rest = append(rest, word)
		name, long := strings.CutPrefix(word, "--")
		flag := cmd.Flags().Lookup(name)
		isValue = !isValue && long && flag != nil && flag.NoOptDefVal == ""
	}
	if err := cmd.Flags().Parse(rest); err != nil {
		return nil, cmd.FlagErrorFunc()(cmd, err)
	}
	return append(args, cmd.Flags().Args()...), nil
}

// parseCalendarOffset returns milliseconds. The server checks the range.
func parseCalendarOffset(text string) (int64, error) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return ms, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d%time.Millisecond != 0 {
		return 0, fmt.Errorf("invalid offset %.40q: give whole milliseconds or a duration such as 90s or -6h", text)
	}
	return d.Milliseconds(), nil
}

// calendarInfo holds the calendar fields of INFO. Times are in milliseconds.
type calendarInfo struct {
	date, offset, drift int64
	driftKnown          bool
}

func (c *remote) calendar(ctx context.Context) (calendarInfo, error) {
	reply, err := c.Call(ctx, client.Timeout, "INFO", "raft")
	if err != nil {
		return calendarInfo{}, err
	}
	fields := map[string]int64{}
	for name, value := range osutil.Fields(fmt.Sprint(reply)) {
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			fields[name] = n
		}
	}
	date, ok := fields["calendar_date_ms"]
	if !ok {
		return calendarInfo{}, errors.New("the node does not report its calendar: upgrade it")
	}
	return calendarInfo{date, fields["calendar_offset_ms"], fields["calendar_drift_ms"], fields["calendar_drift_known"] == 1}, nil
}

// syncedOffset returns the offset that cancels the drift. A node that has just
// started needs a few seconds to measure it.
func (c *remote) syncedOffset(ctx context.Context) (int64, error) {
	for deadline := time.Now().Add(client.Timeout); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if cal, err := c.calendar(ctx); err != nil || cal.driftKnown {
			return cal.offset - cal.drift, err
		}
	}
	return 0, errors.New("the node cannot reach the leader and a quorum of the voters: check `limitd cluster nodes`")
}

func (c *remote) showCalendar(cmd *cobra.Command) error {
	cal, err := c.calendar(cmd.Context())
	if err != nil {
		return err
	}
	ps := []cmdutil.Pair{{Name: "date", Value: time.UnixMilli(cal.date).UTC().Format(time.RFC3339)}, {Name: "offset_ms", Value: cal.offset}}
	if cal.driftKnown {
		ps = append(ps, cmdutil.Pair{Name: "drift_ms", Value: cal.drift})
	} else if !c.JSON {
		ps = append(ps, cmdutil.Pair{Name: "drift_ms", Value: "unknown"})
	}
	return c.printCalendar(cmd, ps)
}

func (c *remote) printCalendar(cmd *cobra.Command, ps []cmdutil.Pair) error {
	if c.JSON {
		return cmdutil.PrintJSON(cmd.OutOrStdout(), cmdutil.Object(ps))
	}
	return cmdutil.PrintPairs(cmd.OutOrStdout(), ps)
}
