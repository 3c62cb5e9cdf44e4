package main

import (
	"fmt"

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

// unreachableAfterMS spans three of the status requests that nodes send each other.
const unreachableAfterMS = 3000

func reachability(node object) string {
	if ms := node.number("contact_ms"); ms < 0 || ms > unreachableAfterMS {
		return "unreachable"
	}
	return "ok"
}

func newClusterNodes(c *remote) *cobra.Command {
	return &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes with their roles",
		Long:  "List the nodes with their roles. A node is unreachable if the node that is asked\nhas not heard from it for 3s.",
		Example: `  limitd cluster nodes
  limitd cluster nodes --json | jq -r '.[] | select(.role=="leader").id'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reply, err := c.Call(cmd.Context(), client.Timeout, "RL.CLUSTER", "NODES")
			if err != nil {
				return err
			}
			list, ok := reply.([]any)
			if !ok {
				return fmt.Errorf("unexpected reply %v: is this a limitd node of this version?", reply)
			}
			rows := make([]object, len(list))
			for i, item := range list {
				ps, err := pairs(item)
				if err != nil {
					return err
				}
				rows[i] = append(ps, pair{"status", reachability(ps)})
			}
			if c.json {
				return printJSON(cmd.OutOrStdout(), rows)
			}
			return printTable(cmd.OutOrStdout(), rows)
		},
	}
}
