package backupcmd

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/base/osutil"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/snapshot"
)

// saveTimeout bounds RL.SNAPSHOT SAVE, which writes all there is.
const saveTimeout = 10 * time.Minute

// NewSnapshot returns `limitd snapshot`.
func NewSnapshot() *cobra.Command {
	var c remote
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Save, inspect, confirm and restore backups",
		Args:  cobra.NoArgs,
		RunE:  cmdutil.ShowHelp,
	}
	c.AddFlags(cmd)
	cmd.AddCommand(newSnapshotSave(&c), newSnapshotInspect(&c), newSnapshotConfirm(&c), newSnapshotRestore(&c))
	return cmd
}

func newSnapshotSave(c *remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "save",
		Short: "Save a backup and print its path",
		Long: `Save a verified backup and print its path. With --output, the backup is downloaded
to this machine. Without it, the backup stays on the node's disk.

It comes from the first node that has a leader. If none has, it comes from the node
with the most data, and a warning says how old that may be.`,
		Example: `  limitd snapshot save --output backup.snapshot
  limitd snapshot save --output - | gzip > backup.snapshot.gz
  limitd snapshot save --addr 127.0.0.1:6381`,
		Args: cobra.NoArgs,
	}
	output := cmd.Flags().StringP("output", "o", "", "download to `FILE`, or to standard output with -")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("output") {
			return c.download(cmd, *output)
		}
		path, from, err := c.Save(cmd.Context(), saveTimeout)
		if err != nil {
			return err
		}
		warnIfStale(cmd, from)
		return c.printPath(cmd, path)
	}
	return cmd
}

func warnIfStale(cmd *cobra.Command, from client.Source) {
	if !from.Stale {
		return
	}
	var lacks string
	switch {
	case from.Lag > 0:
		lacks = fmt.Sprintf("the writes of the last %v", from.Lag.Truncate(time.Second)+time.Second)
	case !from.Changed.IsZero():
		lacks = "every write since " + from.Changed.UTC().Format(time.RFC3339)
	default:
		lacks = "every write since the cluster_time that `limitd snapshot inspect` shows"
	}
	cmdutil.Warn(cmd, from.Host+" has no leader, so the backup may lack "+lacks)
}

func (c *remote) printPath(cmd *cobra.Command, path any) error {
	if c.JSON {
		return cmdutil.PrintJSON(cmd.OutOrStdout(), map[string]any{"path": path})
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), path)
	return err
}

func newSnapshotInspect(c *remote) *cobra.Command {
	return &cobra.Command{
		Use:   "inspect FILE",
		Short: "Verify a snapshot file and summarize its contents",
		Long: `Verify a snapshot file and summarize its contents. No server is needed.
With -, it reads standard input. FILE may be an S3 URL, as for "snapshot restore".

Snapshots of one cluster with the same last_batch have the same sha256.`,
		Example: "  limitd snapshot inspect backup.snapshot",
		Args:    cmdutil.WithUsage(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ps, err := inspectSnapshot(cmd, args[0])
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], osutil.Cause(err))
			}
			if c.JSON {
				return cmdutil.PrintJSON(cmd.OutOrStdout(), cmdutil.Object(ps))
			}
			return cmdutil.PrintPairs(cmd.OutOrStdout(), ps)
		},
	}
}

// inspectSnapshot reads a stream to its end; damage anywhere in it is an error.
func inspectSnapshot(cmd *cobra.Command, file string) ([]cmdutil.Pair, error) {
	f, err := cmdutil.OpenBackup(cmd, file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	sum := sha256.New()
	var size, records, expired, states int64
	var head snapshot.Header
	h, err := snapshot.ReadStream(io.TeeReader(f, io.MultiWriter(sum, (*byteCount)(&size))),
		func(h snapshot.Header) error { head = h; return nil },
		func(r snapshot.Record) error {
			records++
			states += int64(len(r.State))
			if r.Expiry <= head.T {
				expired++
			}
			return nil
		})
	if err != nil {
		return nil, cmdutil.AdviseOnCorruption(f, err)
	}
	return []cmdutil.Pair{
		{Name: "cluster_id", Value: hex.EncodeToString(h.ClusterID[:])},
		{Name: "generation", Value: h.Generation},
		{Name: "last_batch", Value: h.Last},
		{Name: "chain_hash", Value: fmt.Sprintf("%016x", h.Chain)},
		{Name: "cluster_time", Value: time.Unix(0, h.T).UTC().Format(time.RFC3339Nano)},
		{Name: "calendar_offset", Value: time.Duration(h.Offset).String()},
		{Name: "records", Value: records},
		{Name: "records_expired", Value: expired},
		{Name: "state_bytes", Value: states},
		{Name: "file_bytes", Value: size},
		{Name: "sha256", Value: hex.EncodeToString(sum.Sum(nil))},
	}, nil
}

// byteCount counts what is written to it.
type byteCount int64

func (n *byteCount) Write(p []byte) (int, error) {
	*n += byteCount(len(p))
	return len(p), nil
}
