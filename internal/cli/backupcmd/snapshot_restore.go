package backupcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/cluster"
	"limitd/internal/backup/s3"
	"limitd/internal/base/osutil"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/config"
)

// restoreFlags are the flags of `limitd snapshot restore`.
type restoreFlags struct {
	dataDir, node, config, peerListen, store string
}

func newSnapshotRestore(c *remote) *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Create a new cluster from a snapshot file",
		Long: `Create the data directory of a new cluster from a snapshot file. No server is
needed. The cluster gets a new ID, so it rejects the nodes of the old one.

The directory must be new. The node is the only voter; others --join it with empty
directories. Charges made after the snapshot are lost.

If FILE is -, the snapshot is read from standard input. It may also be the S3 URL of
a backup, or s3://BUCKET/PREFIX for the newest that --backup-to has made.`,
		Example: `  limitd snapshot restore backup.snapshot --data-dir limitd-data/n1 --node n1 --config cluster.toml
  limitd snapshot restore backup.snapshot --data-dir limitd-data --node n1`,
		Args: cmdutil.WithUsage(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.run(cmd, args[0], c.JSON)
		},
	}
	cmd.Flags().StringVar(&f.dataDir, "data-dir", "", "new data `DIRECTORY`")
	cmd.Flags().StringVar(&f.node, "node", "", "`ID` of the node")
	cmd.Flags().StringVar(&f.config, "config", "", "configuration `FILE` (TOML) that lists the node")
	cmd.Flags().StringVar(&f.peerListen, "peer-listen", "127.0.0.1:7380", "`ADDRESS` for other nodes, without --config")
	cmd.Flags().StringVar(&f.store, "log-store", "", "log `STORE`: bolt or wal (default: raft.log_store of --config, or "+cluster.NewStore+")")
	cmd.MarkFlagsMutuallyExclusive("config", "peer-listen")
	for _, name := range []string{"data-dir", "node"} {
		_ = cmd.MarkFlagRequired(name)
	}
	return cmd
}

func (f restoreFlags) run(cmd *cobra.Command, file string, json bool) error {
	out := cmd.OutOrStdout()
	self, store, next, err := f.resolve()
	if err != nil {
		return err
	}
	s, err := f.restore(cmd, file, self, store)
	if err != nil {
		return err
	}
	ps := []cmdutil.Pair{
		{Name: "node", Value: s.ID},
		{Name: "raft_id", Value: s.RaftID},
		{Name: "cluster_id", Value: s.ClusterID},
		{Name: "generation", Value: s.Generation},
		{Name: "last_batch", Value: s.Last},
		{Name: "cluster_time", Value: time.Unix(0, s.Time).UTC().Format(time.RFC3339Nano)},
		{Name: "records", Value: s.Records},
	}
	if json {
		return cmdutil.PrintJSON(out, cmdutil.Object(ps))
	}
	if err := cmdutil.PrintPairs(out, ps); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "\n%s", next)
	return err
}

func (f restoreFlags) restore(cmd *cobra.Command, file string, self cluster.Member, store string) (cluster.Survey, error) {
	if file == "-" {
		return cluster.RestoreFrom(cmd.InOrStdin(), "standard input", f.dataDir, self, store)
	}
	if !s3.IsURL(file) {
		return cluster.RestoreDir(file, f.dataDir, self, store)
	}
	in, err := cmdutil.OpenBackup(cmd, file)
	if err != nil {
		return cluster.Survey{}, err
	}
	defer in.Close()
	s, err := cluster.RestoreFrom(in, file, f.dataDir, self, store)
	return s, cmdutil.AdviseOnCorruption(in, err)
}

// resolve is the node as it will be started, its log store, and the lines that start it and the others.
func (f restoreFlags) resolve() (self cluster.Member, store, next string, err error) {
	if f.store != "" && !slices.Contains(cluster.LogStores, f.store) {
		return self, "", "", fmt.Errorf("--log-store: %q is unknown: use bolt or wal", f.store)
	}
	if f.config == "" {
		if err := config.CheckNodeID(f.node); err != nil {
			return self, "", "", fmt.Errorf("--node: %w", err)
		}
		loopback, err := config.CheckAddress(f.peerListen)
		if err == nil && !loopback {
			err = fmt.Errorf("%s is not a loopback address: omit it; the node registers its address when it starts with a cluster secret or peers.insecure", f.peerListen)
		}
		if err != nil {
			return self, "", "", fmt.Errorf("--peer-listen: %w", err)
		}
		next = fmt.Sprintf("Start it, with --listen ADDRESS unless that is %s:\n  limitd serve --node %s --peer-listen %s --data-dir %s\n", "127.0.0.1:6380", f.node, f.peerListen, osutil.ShellQuote(f.dataDir))
		return cluster.Member{ID: f.node, Peer: f.peerListen}, f.store, next, nil
	}
	cfg, err := config.Load(f.config)
	if err != nil {
		return self, "", "", err
	}
	n, ok := cfg.Node(f.node)
	if !ok {
		return self, "", "", fmt.Errorf("--node %s is not in %s", f.node, f.config)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Start it:\n  %s\n", serveLine(f.config, n, f.dataDir))
	if len(cfg.Nodes) > 1 {
		b.WriteString("Then start the other nodes one at a time, with empty data directories:\n")
	}
	for _, o := range cfg.Nodes {
		if o.ID != n.ID {
			fmt.Fprintf(&b, "  %s --join %s\n", serveLine(f.config, o, o.Data), n.Member().Resp)
		}
	}
	return n.Member(), cmp.Or(f.store, cfg.Raft.LogStore), b.String(), nil
}
