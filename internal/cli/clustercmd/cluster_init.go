package clustercmd

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
)

func newClusterInit(c *remote) *cobra.Command {
	var from string
	var lost []string
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Start a cluster of nodes that run with --discover",
		Long: `Start a cluster of nodes that run with --discover. The command waits until their
name leads to at least --voters empty nodes. Further ones become spares. If a cluster
exists, it says so and changes nothing.

Run it by hand, once. In a startup script, it would hide the loss of all disks
behind a new, empty cluster. "limitd serve --init-once" is safe there. Nodes with
--backup-to refuse to start an empty cluster while their bucket has backups.

With --from, the cluster starts with the state of a backup, and the command fails if
a cluster exists. If a node has survived with its data, use "limitd cluster recover".
The URL s3://BUCKET/PREFIX stands for the newest backup that --backup-to has made.

An address of the name that does not answer makes the command wait, because a cluster
may be running there. If no node does, as in a dead zone, pass the address to --lost.`,
		Example: `  limitd cluster init --addr limitd.internal
  limitd cluster init --addr limitd.internal --from backup.snapshot`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if timeout <= 0 {
				return fmt.Errorf("--timeout %v: must be positive", timeout)
			}
			var backup io.Reader
			if cmd.Flags().Changed("from") { // an empty variable in a script must not give an empty cluster
				file, err := cmdutil.OpenBackup(cmd, from)
				if err != nil {
					return fmt.Errorf("--from: %w", err)
				}
				defer file.Close()
				backup = file
			}
			created, err := c.Init(cmd.Context(), timeout, words(lost), backup, func(reason string) {
				fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", reason)
			})
			switch out := cmd.OutOrStdout(); {
			case err != nil:
				err = cmdutil.AdviseOnCorruption(backup, err)
			case c.JSON:
				err = cmdutil.PrintJSON(out, map[string]bool{"created": created})
			case created:
				_, err = fmt.Fprintln(out, "the cluster has started")
			default:
				_, err = fmt.Fprintln(out, "a cluster already exists, so nothing was changed; see `limitd cluster nodes`")
			}
			if err == nil && created && backup != nil {
				fmt.Fprint(cmd.ErrOrStderr(), c.repairAdvice(cmd.Context()))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "start from the backup in `FILE`, or at an S3 URL; - is standard input")
	cmd.Flags().StringSliceVar(&lost, "lost", nil, "IP `ADDRESSES` of the name at which no node runs any more, separated by commas")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "give up after `DURATION`, with exit code 2")
	return cmd
}
