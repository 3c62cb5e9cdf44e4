package main

import (
	"limitd/internal/client"

	"github.com/spf13/cobra"
)

func newCluster() *cobra.Command {
	var c remote
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Inspect a running cluster and change its membership",
		Args:  cobra.NoArgs,
		RunE:  showHelp,
	}
	c.flags(cmd)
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
			ps, err := pairs(reply)
			if err != nil {
				return err
			}
			if c.json {
				return printJSON(cmd.OutOrStdout(), object(ps))
			}
			return printPairs(cmd.OutOrStdout(), ps)
		},
	}
}
