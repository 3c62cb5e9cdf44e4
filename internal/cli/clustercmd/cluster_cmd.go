package clustercmd

import (
	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
)

// NewCluster returns `limitd cluster`.
func NewCluster() *cobra.Command {
	var c remote
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Inspect a running cluster and change its membership",
		Args:  cobra.NoArgs,
		RunE:  cmdutil.ShowHelp,
	}
	c.AddFlags(cmd)
	cmd.AddCommand(
		newClusterStatus(&c),
		newClusterNodes(&c),
		newClusterWait(&c),
		newClusterInit(&c),
		newClusterRecover(&c),
		newClusterJoin(&c),
		newClusterPromote(&c),
		newClusterDemote(&c),
		newClusterRemove(&c),
		newClusterLeave(&c),
		newClusterTransfer(&c),
		newClusterCalendar(&c),
	)
	return cmd
}

func newClusterStatus(c *remote) *cobra.Command {
	return &cobra.Command{
		Use:     "status",
		Short:   "Show a node's view of the cluster",
		Example: "  limitd cluster status --addr 127.0.0.1:6382",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c.InConflict = true
			reply, err := c.Call(cmd.Context(), client.Timeout, "RL.CLUSTER", "STATUS")
			if err != nil {
				return err
			}
			ps, err := cmdutil.Pairs(reply)
			if err != nil {
				return err
			}
			if c.JSON {
				return cmdutil.PrintJSON(cmd.OutOrStdout(), cmdutil.Object(ps))
			}
			return cmdutil.PrintPairs(cmd.OutOrStdout(), ps)
		},
	}
}
