package limitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/base/shards"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

const maxKeyRows = 10_000

// keysCommand holds the flags of `limitd keys`.
type keysCommand struct {
	remote
	rows            int
	noTTL, byPrefix bool
}

// NewKeys returns `limitd keys`.
func NewKeys() *cobra.Command {
	var c keysCommand
	cmd := &cobra.Command{
		Use:   "keys PATTERN | --by-prefix [PREFIX]",
		Short: "Find keys with their values, or sum their memory by prefix",
		Long: `Find the keys of Redis libraries, CL.THROTTLE and RL.TAKE, with their types, TTLs, sizes and values.
PATTERN is any part of a name, or a glob pattern for the whole name.
For another database, use --addr redis://HOST:PORT/N.`,
		Example: "  limitd keys 203.0.113.7\n  limitd keys 'user:*' --no-ttl\n  limitd keys --by-prefix",
		Args:    cmdutil.WithUsage(cobra.MaximumNArgs(1)),
		PostRun: c.warnOfOtherShards,
		RunE: func(cmd *cobra.Command, args []string) error {
			text := string(policy.Unquote(cmp.Or(args...)))
			switch {
			case c.rows < 1 || c.rows > maxKeyRows:
				return fmt.Errorf("--rows must be 1 to %d", maxKeyRows)
			case c.byPrefix:
				return c.sumPrefixes(cmd, text)
			case len(args) == 0:
				return errors.New("give a part of a key or a pattern; '*' matches all keys")
			}
			return c.search(cmd, text)
		},
	}
	c.AddFlags(cmd)
	cmd.Flags().IntVar(&c.rows, "rows", 100, "greatest `NUMBER` of keys or prefixes to show")
	cmd.Flags().BoolVar(&c.noTTL, "no-ttl", false, "show only keys that never expire, or prefixes that have such keys")
	cmd.Flags().BoolVar(&c.byPrefix, "by-prefix", false, "sum the keys that begin with PREFIX by the next part of their names")
	return cmd
}

func (c *keysCommand) search(cmd *cobra.Command, pattern string) error {
	found := service.KeyPage{Keys: []limiter.Key{}}
	for more := true; more && len(found.Keys) <= c.rows; more = found.Cursor != 0 {
		args := []any{"RL.KEYS", pattern, "CURSOR", found.Cursor}
		if c.noTTL {
			args = append(args, "TTL", "none")
		}
		var step service.KeyPage
		err := c.CallJSON(cmd, &step, args...)
		if err != nil {
			return err
		}
		found.Keys = append(found.Keys, step.Keys...)
		found.Missing = append(found.Missing, step.Missing...)
		found.Cursor = step.Cursor
	}
	if found.Missing != nil {
		slices.Sort(found.Missing)
		cmd.PrintErrf("warning: no report from %s, so calls and denials may be missing\n", strings.Join(slices.Compact(found.Missing), ", "))
	}
	keys := firstRows(cmd, found.Keys, c.rows, "these are the first keys found, and others may be busier")
	slices.SortFunc(keys, func(a, b limiter.Key) int { return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.Key, b.Key)) })
	return c.Print(cmd, keys, formatRows("KEY\tTYPE\tTTL\tBYTES\tCALLS\tVALUE", keys, formatKey))
}

// firstRows cuts a list, and says so.
func firstRows[T any](cmd *cobra.Command, all []T, rows int, omitted string) []T {
	if len(all) > rows {
		cmdutil.Warn(cmd, omitted+"; narrow the search, or raise --rows")
	}
	return all[:min(len(all), rows)]
}

func formatRows[T any](heading string, rows []T, format func(T) string) string {
	if len(rows) == 0 {
		return "No key matches in this database.\n"
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, heading)
	for _, row := range rows {
		fmt.Fprintln(w, format(row))
	}
	w.Flush()
	return b.String()
}

func formatKey(k limiter.Key) string {
	ttl := "none"
	if k.TTLMS >= 0 {
		ttl = wholeSeconds(k.TTLMS).String()
	}
	value := formatKeyValue(k)
	if k.DeniedSince != nil {
		value += "; DENIED since " + k.DeniedSince.Format(time.RFC3339)
	}
	return fmt.Sprintf("%s\t%s\t%s\t%d\t%d\t%s", k.Key, k.Type, ttl, k.Bytes, k.Calls, value)
}

func wholeSeconds(ms int64) time.Duration { return time.Duration((ms+999)/1000) * time.Second }

// shownInLine is how many entries or limits of a key are printed without --json.
const shownInLine = 4

func formatKeyValue(k limiter.Key) string {
	if k.Value == nil {
		return "(no permission)"
	}
	var parts []string
	for _, l := range k.Value.Limits {
		parts = append(parts, l.Limit+": "+formatKeyLimit(l))
	}
	for _, e := range k.Value.Entries {
		if e.Name != "" {
			e.Value = e.Name + "=" + e.Value
		}
		parts = append(parts, e.Value)
	}
	text := strings.Join(parts[:min(len(parts), shownInLine)], ", ")
	if k.Type != "string" && k.Value.Length > shownInLine {
		text += fmt.Sprintf(", … (%d in all)", k.Value.Length)
	}
	return text
}

func formatKeyLimit(l limiter.KeyLimit) string {
	switch {
	case l.Capacity >= 0:
		return fmt.Sprintf("%d of %d left", l.Remaining, l.Capacity)
	case l.Used >= 0:
		return fmt.Sprintf("%d used or held", l.Used+l.Held)
	}
	return fmt.Sprintf("size unknown until its next call, full again in %v", wholeSeconds(l.ClearsInMS))
}

// warnOfOtherShards is for a command that shows the keys of one cluster.
func (c *remote) warnOfOtherShards(cmd *cobra.Command, _ []string) {
	var info shards.Info
	if c.CallJSON(cmd, &info, "RL.SHARD", "GET") == nil && info.State != nil && info.State.Last() > 0 {
		cmdutil.Warn(cmd, fmt.Sprintf("this is only shard %d of %d shards; limitd shard list has the others", info.State.Self, len(info.State.Shards)))
	}
}
