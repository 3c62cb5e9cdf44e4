package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"limitd/internal/base/shards"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/cli/shardctl"
	"limitd/internal/client"
)

// NewShard returns `limitd shard`.
func NewShard() *cobra.Command {
	var c remote
	cmd := &cobra.Command{
		Use: "shard", Short: "Divide the keys among several clusters", Args: cobra.NoArgs, RunE: cmdutil.ShowHelp,
		Long: `Divide the keys among several clusters, when one leader is not enough. Applications then need a
Redis Cluster client and limitd proxy --sharded. See docs/shards.md.`,
	}
	c.AddFlags(cmd)
	cmd.AddCommand(
		&cobra.Command{Use: "enable", Short: "Make a cluster shard 0, which serves only keys, through the proxy", Args: cobra.NoArgs, RunE: c.enableShards},
		&cobra.Command{Use: "disable", Short: "Undo enable, until the first split", Args: cobra.NoArgs, RunE: c.disableShards},
		&cobra.Command{Use: "list", Short: "Show the shards; the exit code is 1 if one is down or a split is unfinished", Args: cobra.NoArgs, RunE: c.listShards},
		newShardSplit(&c),
		newShardRepair(&c),
	)
	return cmd
}

func (c *remote) printChange(cmd *cobra.Command, changed bool, text string) error {
	if !changed {
		text = "nothing was changed: " + text
	}
	return c.Print(cmd, cmdutil.Object{{Name: "changed", Value: changed}}, text+"\n")
}

func (c *remote) enableShards(cmd *cobra.Command, _ []string) error {
	addr, err := shardctl.Address(cmp.Or(c.Addr, os.Getenv(client.EnvAddr)))
	if err != nil {
		return fmt.Errorf("--addr: %w", err)
	}
	changed, err := shardctl.Open(c.Client).Enable(cmd.Context(), addr)
	if err != nil {
		return err
	}
	return c.printChange(cmd, changed, "the cluster is a shard, and serves keys only through limitd proxy --cluster or --sharded")
}

func (c *remote) disableShards(cmd *cobra.Command, _ []string) error {
	changed, err := shardctl.Open(c.Client).Disable(cmd.Context())
	if err != nil {
		return err
	}
	return c.printChange(cmd, changed, "the cluster is not sharded")
}

// unfinishedSplit says what to do about the split of a map, or returns "".
func unfinishedSplit(m *shards.Map) string {
	if m.Step == shards.Done {
		return ""
	}
	text := fmt.Sprintf("The split of shard %d is at the step %q.", m.Source, m.Step)
	if m.Step == shards.Moving {
		text += " Nobody serves the moving keys."
	}
	text += " Unless it is running, continue it:\n  " + shardctl.Continuation(m) + "\n"
	if m.Step == shards.Planned {
		text += "Or cancel it:\n  limitd shard split --addr " + m.Shards[m.Source].Addr + " --cancel\n"
	}
	if m.Arriving(m.Last()) {
		text += "If the new nodes are gone, give others as --to, and add --lost " + m.Shards[m.Last()].Addr + "\n"
	}
	return text
}

func (c *remote) listShards(cmd *cobra.Command, _ []string) error {
	all := shardctl.Open(c.Client)
	m, rows, err := all.List(cmd.Context())
	if err != nil {
		return err
	}
	healthy := m.Step == shards.Done
	var table []cmdutil.Object
	for _, r := range rows {
		healthy = healthy && r.Health == shardctl.Healthy
		table = append(table, cmdutil.Object{
			{Name: "shard", Value: r.Shard},
			{Name: "addr", Value: r.Addr},
			{Name: "slots", Value: r.Slots},
			{Name: "keys", Value: r.Keys},
			{Name: "commands/s", Value: r.Rate},
			{Name: "nodes_up", Value: r.Nodes},
			{Name: "health", Value: r.Health},
		})
	}
	var out strings.Builder
	cmdutil.PrintTable(&out, table)
	var split any
	if m.Step != shards.Done {
		split = cmdutil.Object{{Name: "source", Value: m.Source}, {Name: "to", Value: m.Last()}, {Name: "step", Value: m.Step}}
		out.WriteString("\n" + unfinishedSplit(&m))
	}
	lax := all.WithoutSharded(cmd.Context(), rows)
	if len(lax) > 0 {
		fmt.Fprintf(&out, "\nThese proxies lack --sharded, so after a restart they could count all keys in a shard that has come back empty: %v\n", lax)
	}
	err = c.Print(cmd, cmdutil.Object{
		{Name: "version", Value: m.Version},
		{Name: "shards", Value: rows},
		{Name: "split", Value: split},
		{Name: "proxies_without_sharded", Value: lax.Names()},
	}, out.String())
	if err == nil && !healthy {
		return cmdutil.ErrDenied
	}
	return err
}

// runSplit runs a split until it ends or a signal stops it. Once keys are moving, that takes a second signal.
func (c *remote) runSplit(ctx context.Context, s *shardctl.Split) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	signal.Ignore(syscall.SIGPIPE) // Ctrl-C also ends a program that reads the output, such as tee
	defer close(signals)
	defer signal.Stop(signals)
	go func() {
		if _, ok := <-signals; ok && !s.Interrupt(cancel) {
			s.Progress("finishing the split, because the moving keys would stay down; interrupt again to stop anyway")
			<-signals
			cancel()
		}
	}()
	err := s.Run(ctx, shardctl.Open(c.Client))
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted; limitd shard list shows how far the split has come")
	}
	return err
}

func (c *remote) cancelSplit(cmd *cobra.Command) error {
	changed, err := shardctl.Open(c.Client).CancelSplit(cmd.Context())
	if err != nil {
		return err
	}
	if !changed {
		return c.printChange(cmd, false, "no split is planned")
	}
	return c.printChange(cmd, true, "the split is cancelled; stop its new nodes, and delete their data")
}

func newShardSplit(c *remote) *cobra.Command {
	var s shardctl.Split
	var cancel bool
	cmd := &cobra.Command{
		Use: "split --to ADDRESSES", Short: "Move half of a shard's slots to a new shard",
		Long: `Move half of the slots of the shard at --addr to empty nodes that run with --discover. Calls on the
moving keys wait while those are copied.

No key moves unless every proxy with calls has been asked for the slots, and every proxy reaches
the new nodes. Once keys move, a first Ctrl-C lets the split finish. If it stops anyway, run it again at once.`,
		Example: "  limitd shard split --addr a.internal --to b.internal",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cancel {
				return c.cancelSplit(cmd)
			}
			s.To, err = shardctl.Address(s.To)
			if err == nil && s.Lost != "" {
				s.Lost, err = shardctl.Address(s.Lost)
			}
			if err != nil {
				return fmt.Errorf("--to or --lost: %w", err)
			}
			s.Progress = func(format string, args ...any) { fmt.Fprintf(cmd.ErrOrStderr(), format+"\n", args...) }
			if err := c.runSplit(cmd.Context(), &s); err != nil {
				fmt.Fprint(cmd.ErrOrStderr(), unfinishedSplit(&s.Map))
				return err
			}
			text := fmt.Sprintf("there are %d shards", len(s.Map.Shards))
			if s.Pause > 0 {
				text += fmt.Sprintf("; %d keys have moved, and paused for %d ms", s.Moved, s.Pause.Milliseconds())
			}
			return c.Print(cmd, cmdutil.Object{
				{Name: "shards", Value: len(s.Map.Shards)},
				{Name: "moved", Value: s.Moved},
				{Name: "pause_ms", Value: s.Pause.Milliseconds()},
			}, text+"\n")
		},
	}
	cmd.Flags().StringVar(&s.To, "to", "", "the name or the client `ADDRESSES` of the new nodes, as the proxies reach them")
	cmd.Flags().StringVar(&s.Lost, "lost", "", "the --to `ADDRESSES` of an unfinished split whose new nodes are gone")
	cmd.Flags().BoolVar(&s.AllowPause, "allow-pause", false, fmt.Sprint("go ahead even if the moving keys would pause for more than ", shardctl.MaxPause))
	cmd.Flags().BoolVar(&s.Force, "force", false, "go ahead even if a proxy has had no cluster client, or has not reached the new nodes")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "take back a split that is only planned, and has moved no key")
	for _, other := range []string{"to", "lost", "allow-pause", "force"} {
		cmd.MarkFlagsMutuallyExclusive("cancel", other)
	}
	return cmd
}

func newShardRepair(c *remote) *cobra.Command {
	var count int
	var moves []string
	cmd := &cobra.Command{
		Use: "repair", Short: "Give a restored or recovered shard the current map, so that it serves again", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			moved := map[int]string{}
			for _, move := range moves {
				digits, list, _ := strings.Cut(move, "=")
				shard, notNumber := strconv.Atoi(digits)
				addr, err := shardctl.Address(list)
				if notNumber != nil || err != nil {
					return fmt.Errorf("--moved %s: expected SHARD=ADDRESSES, such as 2=c.internal", client.Redact(move))
				}
				moved[shard] = addr
			}
			changed, err := shardctl.Open(c.Client).Repair(cmd.Context(), count, moved)
			if err != nil {
				return err
			}
			return c.printChange(cmd, len(changed) > 0, "all shards have the current map")
		},
	}
	cmd.Flags().IntVar(&count, "shards", 0, "the `NUMBER` of shards; needed if shard 0 has been restored or recovered")
	cmd.Flags().StringArrayVar(&moves, "moved", nil, "`SHARD=ADDRESSES` of a shard that has new addresses; can be repeated")
	return cmd
}
