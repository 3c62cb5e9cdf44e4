package proxycmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/cli/mirrorctl"
	"limitd/internal/cli/redisimport"
)

// NewImport returns `limitd import`.
func NewImport() *cobra.Command {
	cmd := &cobra.Command{Use: "import", Short: "Copy keys from another server", Args: cobra.NoArgs, RunE: cmdutil.ShowHelp}
	cmd.AddCommand(newImportRedis())
	return cmd
}

func newImportRedis() *cobra.Command {
	var c remote
	var o redisimport.Options
	var files redisimport.TLSFiles
	cmd := &cobra.Command{
		Use: "redis URL --match PATTERN", Short: "Copy live keys and their TTLs from a Redis server or cluster",
		Long: `Copy live keys and their TTLs from a Redis server or cluster, which is only read.

URL is the Redis to read, and --addr is the limitd to write to. The user and password of
Redis come from the URL, or from $` + redisimport.EnvUser + ` and $` + redisimport.EnvPassword + `.
Import while the application runs through ` + "`limitd proxy --mirror`" + ` and Redis answers.
Unless you pass --replace, a key that exists in limitd is kept, and a repeated import does
not bring back one that is gone. Function libraries are copied too. The exit code is 2 if
a key was skipped or a pattern matched nothing. See docs/migrate.md, and for the pattern of
each library, docs/mirror.md.`,
		Example: "  limitd import redis redis://10.0.0.5:6379 --match 'LIMITS*' --dry-run",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(o.Match) == 0 || slices.Contains(o.Match, "") {
				return errors.New("say which keys to copy: --match 'PREFIX*', or --match '*' for all")
			}
			if o.Prune && !o.Replace {
				return errors.New("--prune needs --replace")
			}
			o.Source, err = redisimport.ParseSource(args[0], files)
			if err != nil {
				return err
			}
			inAddr, err := c.Database()
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("db") {
				o.DB = cmp.Or(inAddr, o.Source.DB)
			}
			if o.DB < 0 || o.DB > 15 {
				return fmt.Errorf("limitd has the databases 0 to 15, not %d; choose one with --db", o.DB)
			}
			c.Client, err = c.Settle(cmd.Context())
			if err != nil {
				return err
			}
			o.Target = c.Client
			if err := mirrorctl.GuardImport(cmd.Context(), &o); err != nil {
				return err
			}
			return c.importRedis(cmd, o)
		},
	}
	c.AddFlags(cmd)
	f := cmd.Flags()
	f.StringArrayVar(&o.Match, "match", nil, "glob `PATTERN` of the keys, as in SCAN; can be repeated")
	f.BoolVar(&o.DryRun, "dry-run", false, "report what would happen, and write nothing")
	f.BoolVar(&o.Replace, "replace", false, "make the keys what they are in Redis, and undo what was counted or deleted in limitd")
	f.BoolVar(&o.Prune, "prune", false, "with --replace, also delete from limitd the matching keys that Redis lacks")
	f.BoolVar(&o.Cell, "redis-cell", false, "convert the keys of redis-cell for CL.THROTTLE")
	f.IntVar(&o.DB, "db", 0, "`NUMBER` of the database in limitd (default: the one in --addr, or else the source's)")
	sourceFlags(cmd, &files)
	return cmd
}

// sourceFlags adds the flags for a Redis with TLS.
func sourceFlags(cmd *cobra.Command, files *redisimport.TLSFiles) {
	f := cmd.Flags()
	f.StringVar(&files.CA, "source-cacert", "", "CA `FILE` that verifies Redis (default: the system's CAs)")
	f.StringVar(&files.Cert, "source-cert", "", "client certificate `FILE` for Redis")
	f.StringVar(&files.Key, "source-key", "", "private key `FILE` of --source-cert")
}

func (c *remote) importRedis(cmd *cobra.Command, o redisimport.Options) error {
	progress := rate.Sometimes{Interval: time.Second}
	o.Progress = func(r *redisimport.Report) {
		progress.Do(func() { fmt.Fprintf(cmd.ErrOrStderr(), "%d keys so far, %d skipped\n", r.Matched, r.Skipped) })
	}
	report, failed := redisimport.Run(cmd.Context(), o)
	if failed != nil && report.Matched == 0 {
		return failed
	}
	result := struct {
		DryRun bool `json:"dry_run"`
		DB     int  `json:"db"`
		*redisimport.Report
	}{o.DryRun, o.DB, report}
	if err := c.Print(cmd, result, importSummary(report, o)); err != nil {
		return err
	}
	warnOfImport(cmd, report, o.Protect)
	switch {
	case failed != nil:
		return fmt.Errorf("the import is incomplete, and can be repeated with --replace while Redis answers the application: %w", failed)
	case report.Kept > 0:
		return fmt.Errorf("--prune has deleted nothing: limitd has answered, and has %d matching keys that Redis lacks; %s; if Redis may have lost them, leave --prune out",
			report.Kept, redisimport.AdviseOnRedis(o.Incomplete))
	case len(report.Unmatched) > 0:
		return fmt.Errorf("no key in database %d of the source matches %s", o.Source.DB, strings.Trim(fmt.Sprintf("%q", report.Unmatched), "[]"))
	case report.Skipped > 0:
		return fmt.Errorf("skipped %d of %d keys", report.Skipped, report.Matched)
	}
	return nil
}

func warnOfImport(cmd *cobra.Command, report *redisimport.Report, protected bool) {
	for _, pattern := range slices.Sorted(maps.Keys(report.Missed)) {
		cmdutil.Warn(cmd, fmt.Sprintf("%d keys with a matching name in braces are not copied, and Redisson keeps its counts in such keys; add --match '%s'", report.Missed[pattern], pattern))
	}
	if report.Stale > 0 && !protected {
		cmdutil.Warn(cmd, fmt.Sprintf("matching keys that only limitd has: %d; if a rehearsal left them, delete them with --replace --prune", report.Stale))
	}
	if report.LikeCell > 0 {
		cmdutil.Warn(cmd, fmt.Sprintf("%d strings look like keys of redis-cell; CL.THROTTLE can use them only after an import with --redis-cell --replace", report.LikeCell))
	}
	if report.Permanent > 0 {
		cmdutil.Warn(cmd, fmt.Sprintf("keys without a TTL: %d; one that changes during the import can stay wrong, so cover them with --exact in `limitd mirror switch`", report.Permanent))
	}
	for _, problem := range report.FunctionErrors {
		cmdutil.Warn(cmd, problem+" (this matters only if your limiter uses FCALL)")
	}
	if report.Unrecorded != nil {
		cmdutil.Warn(cmd, fmt.Sprintf("this import is not recorded, so repeating it would bring back keys that are deleted in limitd: %v", report.Unrecorded))
	}
}

func importSummary(r *redisimport.Report, o redisimport.Options) string {
	const shown = 10
	var out strings.Builder
	if o.DryRun {
		out.WriteString("dry run: nothing was written\n")
	}
	counts := []cmdutil.Pair{
		{Name: "db", Value: o.DB},
		{Name: "matched", Value: r.Matched},
		{Name: "copied", Value: r.Copied},
		{Name: "replaced", Value: r.Replaced},
		{Name: "unchanged", Value: r.Unchanged},
		{Name: "expired", Value: r.Expired},
		{Name: "skipped", Value: r.Skipped},
	}
	if o.Cell {
		counts = append(counts, cmdutil.Pair{Name: "converted", Value: r.Converted})
	}
	if o.Prune {
		counts = append(counts, cmdutil.Pair{Name: "deleted", Value: r.Deleted})
	}
	if r.Functions > 0 {
		counts = append(counts, cmdutil.Pair{Name: "functions", Value: r.Functions})
	}
	cmdutil.PrintPairs(&out, counts)
	for _, s := range r.Reasons {
		fmt.Fprintf(&out, "\nskipped %d: %s\n", s.Count, s.Reason)
		for _, key := range s.Keys[:min(shown, len(s.Keys))] {
			fmt.Fprintf(&out, "  %.200q\n", key)
		}
		if s.Count > shown {
			fmt.Fprintf(&out, "  and %d more; --json lists up to %d\n", s.Count-shown, redisimport.MaxListed)
		}
	}
	return out.String()
}
