package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/internal/service/admin"
)

const maxKeep = 10_000

// NewBackup returns `limitd backup`.
func NewBackup() *cobra.Command {
	var c remote
	var path string
	var keep int
	var confirm bool
	cmd := &cobra.Command{
		Use:   "backup --dir DIRECTORY --keep N",
		Short: "Add a backup to a directory, and remove the oldest",
		Long: `Download a backup from the first node that has a leader, and print its path. Once it is
verified and on disk, remove the oldest backups that this command has made of the same
cluster. A run that makes no backup removes none. See docs/backup.md.`,
		Example: "  limitd backup --dir /var/lib/limitd-backup --keep 24 --addr n1,n2,n3",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if path == "" {
				return errors.New("--dir is empty: give the directory for the backups")
			}
			if keep < 1 || keep > maxKeep {
				return fmt.Errorf("--keep must be 1 to %d, not %d", maxKeep, keep)
			}
			// The chart cannot pass the flag, which the image of an earlier release would refuse.
			return c.backUp(cmd, path, keep, confirm || os.Getenv("LIMITD_CHART_CONFIRM") != "")
		},
	}
	c.AddFlags(cmd)
	cmd.Flags().StringVar(&path, "dir", "", "the `DIRECTORY` for the backups, which must exist")
	cmd.Flags().IntVar(&keep, "keep", 0, "keep this `NUMBER` of backups, including the new one")
	cmd.Flags().BoolVar(&confirm, "confirm", false, "tell the cluster that the backup is safe, because the directory outlives the nodes")
	for _, name := range []string{"dir", "keep"} {
		_ = cmd.MarkFlagRequired(name)
	}
	return cmd
}

func (c *remote) backUp(cmd *cobra.Command, path string, keep int, confirm bool) error {
	nodes, err := c.EachNode(cmd.Context())
	if err != nil {
		return err
	}
	dir, err := lockBackupDir(path)
	if err != nil {
		return err
	}
	defer dir.close()
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	var failures []error
	for _, node := range nodes {
		var from client.Source
		file, err := dir.add(func(w io.Writer) (err error) {
			from, err = downloadCurrent(ctx, node, w)
			return err
		})
		if err != nil {
			failures = append(failures, err)
			if ctx.Err() != nil {
				break
			}
			continue
		}
		for _, failure := range failures {
			cmdutil.Warn(cmd, "used another node: "+failure.Error())
		}
		if from.Conflict { // the wrong side's backups would displace the right one's
			return fmt.Errorf("saved %s, but removed no backup, because %s hears nodes with another history of the cluster: run `limitd cluster nodes`", file.path, from.Host)
		}
		if confirm {
			_, err = c.confirm(cmd, file.header)
		}
		return errors.Join(err, c.printPath(cmd, file.path), dir.prune(file.cluster, keep))
	}
	return fmt.Errorf("no backup was made, and none was removed: %w", errors.Join(failures...))
}

// downloadCurrent first reads a key, which takes a leader. A node that is cut off would send
// the same outdated state each time, until that had displaced every other backup.
func downloadCurrent(ctx context.Context, node client.Client, w io.Writer) (client.Source, error) {
	if _, err := node.Call(ctx, client.Timeout, "EXISTS", admin.ProbeKey); err != nil {
		return client.Source{}, err
	}
	return node.Backup(ctx, saveTimeout, w, func(int64, int64) {})
}
