package backupcmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"limitd/cluster"
	"limitd/internal/cli/cmdutil"
)

// migrateFlags are the flags of `limitd migrate-log`.
type migrateFlags struct {
	dataDir, to string
	json        bool
}

// NewMigrateLog returns `limitd migrate-log`.
func NewMigrateLog() *cobra.Command {
	var f migrateFlags
	cmd := &cobra.Command{
		Use:   "migrate-log",
		Short: "Convert a stopped node's log to another log store",
		Long: `Convert the Raft log of a stopped node to another log store: bolt (the file
raft.db) or wal (the directory raft.wal). A node uses the store that it finds in
its data directory, and refuses to start if raft.log_store names the other one.

The copy is verified entry by entry before it replaces the old log. If the command
is interrupted, run it again. The nodes of a cluster may use different stores, so
stop, migrate and restart them one at a time.`,
		Example: `  limitd migrate-log --data-dir limitd-data/n1 --to wal
  limitd migrate-log --data-dir limitd-data/n1 --to bolt`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd.OutOrStdout()) },
	}
	cmd.Flags().StringVar(&f.dataDir, "data-dir", "", "data `DIRECTORY` of the stopped node")
	cmd.Flags().StringVar(&f.to, "to", "", "log `STORE`: bolt or wal")
	cmd.Flags().BoolVar(&f.json, "json", false, "print JSON")
	for _, name := range []string{"data-dir", "to"} {
		_ = cmd.MarkFlagRequired(name)
	}
	return cmd
}

func (f migrateFlags) run(out io.Writer) error {
	m, err := cluster.MigrateLog(f.dataDir, f.to)
	if err != nil {
		return err
	}
	entries := uint64(0)
	if m.Last > 0 {
		entries = m.Last - m.First + 1
	}
	ps := []cmdutil.Pair{
		{Name: "from", Value: m.From},
		{Name: "to", Value: m.To},
		{Name: "entries", Value: entries},
		{Name: "first_entry", Value: m.First},
		{Name: "last_entry", Value: m.Last},
		{Name: "values", Value: m.Values},
		{Name: "removed", Value: strings.Join(m.Removed, " ")},
	}
	if f.json {
		return cmdutil.PrintJSON(out, cmdutil.Object(ps))
	}
	if err := cmdutil.PrintPairs(out, ps); err != nil {
		return err
	}
	if m.From == m.To {
		_, err = fmt.Fprintf(out, "\nThe log store of %s is already %s.\n", f.dataDir, m.To)
	} else {
		_, err = fmt.Fprintf(out, "\nThe log store of %s is now %s. If you set raft.log_store or --log-store, change it to %q.\n", f.dataDir, m.To, m.To)
	}
	return err
}
