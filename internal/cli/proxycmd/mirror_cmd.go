package proxycmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/base/switches"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/cli/mirrorctl"
	"limitd/internal/cli/redisimport"
	"limitd/internal/proxy/mirror/board"
)

type mirrorFlags struct {
	remote
	files   redisimport.TLSFiles
	options mirrorctl.Options
}

// NewMirror returns `limitd mirror`.
func NewMirror() *cobra.Command {
	var f mirrorFlags
	cmd := &cobra.Command{
		Use: "mirror", Short: "Compare limitd with Redis, and switch between them", Args: cobra.NoArgs, RunE: cmdutil.ShowHelp,
		Long: `Control the proxies that run with --mirror. URL is their Redis, and --addr is their limitd. The user
and password of Redis come from the URL, or from $` + redisimport.EnvUser + ` and $` + redisimport.EnvPassword + `.
See docs/migrate.md.`,
	}
	f.AddFlags(cmd)
	move := &cobra.Command{
		Use: "switch URL limitd|redis", Short: "Make the other store answer, after a pause of at most 2 s",
		Example: "  limitd mirror switch redis://10.0.0.5 limitd --exact 'LIMITS*/month*'\n  limitd mirror switch redis://10.0.0.5 redis",
		Args:    cobra.ExactArgs(2), RunE: f.withStores(f.move),
	}
	move.Flags().StringArrayVar(&f.options.Exact, "exact", nil, "glob `PATTERN` of keys to copy during the pause, and to delete from limitd if Redis lacks them; can be repeated")
	move.Flags().BoolVar(&f.options.Cell, "redis-cell", false, "convert the keys of redis-cell among those of --exact")
	move.Flags().BoolVar(&f.options.Force, "force", false, "switch despite the findings that need it, such as recent drops; if Redis answers already, accept its counts")
	cmd.AddCommand(move, &cobra.Command{
		Use: "status URL", Short: "Compare the stores; the exit code is 1 if anything speaks against a switch",
		Args: cobra.ExactArgs(1), RunE: f.withStores(f.status),
	}, &cobra.Command{
		Use: "reload-scripts URL", Short: "Have the applications send the scripts that only one store has",
		Long: `For an hour, each proxy answers one EVALSHA of each unknown script with NOSCRIPT, so that the
library sends the script again. A library that cannot do that fails that one call.`,
		Args: cobra.ExactArgs(1), RunE: f.withStores(f.reloadScripts),
	})
	for _, sub := range cmd.Commands() {
		sourceFlags(sub, &f.files)
	}
	return cmd
}

// parseMirrored reads the URL of a mirrored Redis.
func parseMirrored(url string, files redisimport.TLSFiles) (redisimport.Source, error) {
	source, err := redisimport.ParseSource(url, files)
	if err == nil && source.DB != 0 {
		err = errors.New("leave the database number out of the URL: the mirror covers all databases, and each client selects its own")
	}
	return source, err
}

func (f *mirrorFlags) withStores(run func(*cobra.Command, *mirrorctl.Stores, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		source, err := parseMirrored(args[0], f.files)
		if err != nil {
			return err
		}
		stores := mirrorctl.Open(source, f.Client)
		defer stores.Close()
		return run(cmd, stores, args[1:])
	}
}

func (f *mirrorFlags) reloadScripts(cmd *cobra.Command, stores *mirrorctl.Stores, _ []string) error {
	n, err := stores.ReloadScripts(cmd.Context())
	if err != nil {
		return err
	}
	return f.Print(cmd, cmdutil.Object{{Name: "proxies", Value: n}}, fmt.Sprintf("%d proxies will ask for each unknown script at its next call\n", n))
}

func (f *mirrorFlags) move(cmd *cobra.Command, stores *mirrorctl.Stores, args []string) (err error) {
	var r *mirrorctl.Result
	switch o, to := f.options, switches.Store(args[0]); {
	case o.Cell && len(o.Exact) == 0:
		return errors.New("--redis-cell needs --exact")
	case to == switches.Limitd:
		r, err = stores.ToLimitd(cmd.Context(), o)
	case to != switches.Redis:
		return errors.New("the last argument is the store that should answer: limitd or redis")
	case len(o.Exact) > 0:
		return errors.New("leave out --exact: the way back copies no keys")
	default:
		r, err = stores.ToRedis(cmd.Context(), o.Force)
	}
	if err != nil {
		return err
	}
	for _, text := range r.Warnings {
		cmdutil.Warn(cmd, text)
	}
	if !r.Changed {
		return f.Print(cmd, r, fmt.Sprintf("%s answers already; nothing was copied or switched\n", r.Answering))
	}
	text := fmt.Sprintf("%s answers now; %d proxies paused for %d ms\n", r.Answering, r.Proxies, r.PauseMS)
	if len(f.options.Exact) > 0 {
		text += fmt.Sprintf("%d keys are exact in the databases %v; %d were corrected and %d deleted in the pause\n", r.Exact, r.Databases, r.Corrected, r.Deleted)
	}
	if r.Repaired > 0 {
		text += fmt.Sprintf("%d keys had no TTL in limitd, and now expire as in Redis\n", r.Repaired)
	}
	return f.Print(cmd, r, text)
}

func (f *mirrorFlags) status(cmd *cobra.Command, stores *mirrorctl.Stores, _ []string) error {
	r, err := stores.Status(cmd.Context())
	if err != nil {
		return err
	}
	err = f.Print(cmd, r, mirrorSummary(r))
	if err == nil && len(r.Objections) > 0 {
		return cmdutil.ErrDenied
	}
	return err
}

func mirrorSummary(r *mirrorctl.Report) string {
	var proxies, rows []cmdutil.Object
	for _, p := range r.Proxies {
		proxies = append(proxies, cmdutil.Object{
			{Name: "proxy", Value: p.Name},
			{Name: "answering", Value: p.Switch.Store()},
			{Name: "clients", Value: p.Clients},
			{Name: "queued", Value: p.Queued},
		})
	}
	for _, name := range slices.Sorted(maps.Keys(r.Rows)) {
		total, recent := r.Rows[name].Total, r.Rows[name].Recent
		used := 1
		for i := range board.MaxNumbers {
			if recent.Redis.Numbers[i] != 0 || recent.Limitd.Numbers[i] != 0 {
				used = i + 1
			}
		}
		rows = append(rows, cmdutil.Object{
			{Name: "command", Value: name}, {Name: "calls", Value: total.Calls}, {Name: "drops", Value: total.Drops}, {Name: "errors", Value: total.Errors},
			{Name: "redis_ms", Value: averages(recent.Compared, 1000*recent.Redis.Seconds)},
			{Name: "limitd_ms", Value: averages(recent.Compared, 1000*recent.Limitd.Seconds)},
			{Name: "redis_average", Value: averages(recent.Compared, recent.Redis.Numbers[:used]...)},
			{Name: "limitd_average", Value: averages(recent.Compared, recent.Limitd.Numbers[:used]...)},
		})
	}
	var out strings.Builder
	fmt.Fprintf(&out, "%s answers\n\n", r.Answering)
	for _, table := range [][]cmdutil.Object{proxies, rows, dataRows(r)} {
		if len(table) > 0 {
			cmdutil.PrintTable(&out, table)
			out.WriteString("\n")
		}
	}
	for _, u := range r.Prefixes {
		if u.Misses > 0 {
			fmt.Fprintf(&out, "In database %d, %d calls on %q have found a value in only one store since the proxies started.\n", u.DB, u.Misses, u.Prefix+"*")
		}
	}
	for _, note := range r.Notes {
		fmt.Fprintln(&out, note)
	}
	switch {
	case r.Answering == switches.Limitd && len(r.Proxies) == 0 && len(r.Objections) == 0:
		out.WriteString("No proxy has reported for 10 s. If all run without --mirror, the move is finished. To begin another, see docs/mirror.md.\n")
	case len(r.Objections) == 0:
		fmt.Fprintf(&out, "Nothing speaks against a switch to %s.\n", r.Answering.Other())
	case r.Answering == switches.Limitd:
		out.WriteString("Against a switch to redis:\n")
		for _, each := range r.Objections {
			fmt.Fprintf(&out, "  %s\n", each.Text)
		}
	default:
		out.WriteString("Against a switch to limitd:\n")
		for _, each := range r.Objections {
			fmt.Fprintf(&out, "  %s (%s)\n", each.Text, each.Weight)
		}
	}
	return out.String()
}

func dataRows(r *mirrorctl.Report) (rows []cmdutil.Object) {
	for _, c := range r.Data {
		share := func(kinds ...redisimport.Difference) string {
			n := 0
			for _, d := range kinds {
				n += c.Differ[d]
			}
			return fmt.Sprintf("%.3g%%", 100*float64(n)/float64(max(c.Keys, 1)))
		}
		compared := fmt.Sprint("all ", c.Keys)
		if c.Partial {
			compared = fmt.Sprint("a sample of ", c.Keys)
		}
		rows = append(rows, cmdutil.Object{
			{Name: "db", Value: c.DB}, {Name: "pattern", Value: c.Pattern}, {Name: "keys", Value: compared},
			{Name: "limitd_lacks", Value: share(redisimport.LimitdLacks, redisimport.OrphanInRedis)},
			{Name: "redis_lacks", Value: share(redisimport.RedisLacks, redisimport.OrphanInLimitd)},
			{Name: "other_count", Value: share(redisimport.Behind, redisimport.Ahead, redisimport.Unlike)},
			{Name: "no_ttl", Value: share(redisimport.NoTTLInLimitd, redisimport.NoTTLInRedis)},
			{Name: "brief", Value: share(redisimport.Brief)},
		})
	}
	return rows
}

func averages(calls int64, sums ...float64) string {
	var all []string
	for i := 0; calls > 0 && i < len(sums); i++ {
		all = append(all, fmt.Sprintf("%.4g", sums[i]/float64(calls)))
	}
	return cmp.Or(strings.Join(all, ", "), "-")
}
