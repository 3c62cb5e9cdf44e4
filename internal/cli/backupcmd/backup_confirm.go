package backupcmd

import (
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/base/osutil"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/limiter"
	"limitd/snapshot"
)

func newSnapshotConfirm(c *remote) *cobra.Command {
	return &cobra.Command{
		Use:   "confirm FILE",
		Short: "Verify a backup, and tell the cluster that it is stored safely",
		Long: `Verify a backup, and record its time in the cluster that it was taken from. The alerts
on the age of backups count only those that are confirmed, so run this once a copy has
left the nodes' machines. With -, it reads standard input. See docs/backup.md.`,
		Example: "  gunzip < backup.snapshot.gz | limitd snapshot confirm -",
		Args:    cmdutil.WithUsage(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			head, err := verifiedHeader(cmd.InOrStdin(), args[0])
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], osutil.Cause(err))
			}
			confirmed, err := c.confirm(cmd, head)
			if err != nil {
				return err
			}
			result := []cmdutil.Pair{
				{Name: "confirmed", Value: confirmed},
				{Name: "taken", Value: time.Unix(0, head.T+head.Offset).UTC().Format(time.RFC3339)},
			}
			if c.JSON {
				return cmdutil.PrintJSON(cmd.OutOrStdout(), cmdutil.Object(result))
			}
			return cmdutil.PrintPairs(cmd.OutOrStdout(), result)
		},
	}
}

// verifiedHeader reads a whole backup from a file, or from in if path is "-".
func verifiedHeader(in io.Reader, path string) (snapshot.Header, error) {
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return snapshot.Header{}, err
		}
		defer f.Close()
		in = f
	}
	info, err := snapshot.Inspect(in)
	return info.Header, err
}

// confirm records a backup in its cluster. If the cluster is too old for that, it only warns, so that
// scheduled backups go on during an upgrade.
func (c *remote) confirm(cmd *cobra.Command, head snapshot.Header) (confirmed bool, err error) {
	_, err = c.Call(cmd.Context(), client.Timeout, "RL.SNAPSHOT", "CONFIRM", hex.EncodeToString(head.ClusterID[:]), head.T)
	if err == nil {
		return true, nil
	}
	reply, _ := client.ErrorReply(err)
	if reply == limiter.NeedsUpgrade.Error() || strings.HasPrefix(reply, "ERR unknown subcommand") {
		cmdutil.Warn(cmd, "the backup is valid, but the cluster cannot record it below feature level 7")
		return false, nil
	}
	return false, fmt.Errorf("the backup is valid, but was not confirmed: %w", err)
}
