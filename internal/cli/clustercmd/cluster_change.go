package clustercmd

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
)

// changeTimeout bounds a change of the membership: the node that is asked tries
// for about 10 s.
const changeTimeout = 15 * time.Second

// change asks for a change of the membership. said is what to tell a person once
// it is made, made what to tell a program.
func (c *remote) change(cmd *cobra.Command, said string, made map[string]any, call ...any) error {
	if _, err := c.Call(cmd.Context(), changeTimeout, append([]any{"RL.CLUSTER"}, call...)...); err != nil {
		return doubtful(err)
	}
	if c.JSON {
		return cmdutil.PrintJSON(cmd.OutOrStdout(), made)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), said)
	return err
}

// doubtful says of a call that was sent and not answered that it may have been done.
func doubtful(err error) error {
	if _, replied := client.ErrorReply(err); replied || errors.Is(err, client.ErrConnect) || errors.Is(err, client.ErrConflict) {
		return err
	}
	return fmt.Errorf("no reply, so the change may have been made: see `limitd cluster nodes` (%w)", err)
}

// forceFlag adds --force.
func forceFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("force", false, "proceed even if it leaves no reachable quorum; "+
		"nothing is admitted until the quorum returns")
}

// withForce is a call with its last word, if it is wanted.
func withForce(force bool, call ...any) []any {
	if force {
		call = append(call, "FORCE")
	}
	return call
}

func newClusterJoin(c *remote) *cobra.Command {
	var nonVoter bool
	cmd := &cobra.Command{
		Use:   "join ID PEER-ADDRESS",
		Short: "Add a waiting node to the cluster",
		Long: `Add a node that is waiting at PEER-ADDRESS with an empty data directory. It joins
as a non-voter and is promoted once it has caught up.

A node waits if its configuration file lists it but the cluster was bootstrapped
without it. A node started with --join does not need this command.

The change is refused if the node belongs to another cluster, or if a member has
the same node ID or peer address. To replace a lost disk, remove the member first.`,
		Example: `  limitd cluster join n4 127.0.0.1:7384
  limitd cluster join n4 127.0.0.1:7384 --non-voter --addr 127.0.0.1:6382`,
		Args: cmdutil.WithUsage(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			call := []any{"JOIN", args[0], args[1]}
			said := args[0] + " is a member; it will be promoted to voter once it has caught up (limitd cluster wait " + args[0] + ")"
			if nonVoter {
				call = append(call, "NONVOTER")
				said = args[0] + " is a non-voting member"
			}
			return c.change(cmd, said, map[string]any{"joined": args[0]}, call...)
		},
	}
	cmd.Flags().BoolVar(&nonVoter, "non-voter", false, "keep the node a non-voter until it is promoted")
	return cmd
}

func newClusterPromote(c *remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "promote ID",
		Short: "Promote a non-voter to voter",
		Long: `Promote a non-voter to voter. It must be caught up: at most 1000 entries and 1s of
cluster time behind the leader.`,
		Example: "  limitd cluster promote n4",
		Args:    cmdutil.WithUsage(cobra.ExactArgs(1)),
	}
	force := forceFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return c.change(cmd, args[0]+" is now a voter", map[string]any{"promoted": args[0]}, withForce(*force, "PROMOTE", args[0])...)
	}
	return cmd
}

func newClusterDemote(c *remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "demote ID",
		Short: "Demote a voter to non-voter",
		Long: `Demote a voter to non-voter. It still replicates the state and serves clients, but
does not count toward the quorum and cannot be elected. A leader transfers
leadership first.

The change is refused for the last voter, or if it would leave no reachable quorum.`,
		Example: "  limitd cluster demote n4",
		Args:    cmdutil.WithUsage(cobra.ExactArgs(1)),
	}
	force := forceFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return c.change(cmd, args[0]+" is now a non-voter", map[string]any{"demoted": args[0]}, withForce(*force, "DEMOTE", args[0])...)
	}
	return cmd
}

func newClusterRemove(c *remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove ID",
		Short: "Remove a member, whether or not it is running",
		Long: `Remove a member. ID is its node ID or Raft ID, as shown by "limitd cluster nodes".
A leader transfers leadership first. A running node stops with exit code 3. To
add it again, start it with an empty data directory and --join.

The change is refused for the last voter, or if it would leave no reachable quorum.`,
		Example: `  limitd cluster remove n3

  # To replace a node whose disk died, at the same address:
  limitd cluster remove n3
  limitd serve --config cluster.toml --node n3 --join 127.0.0.1:6381`,
		Args: cmdutil.WithUsage(cobra.ExactArgs(1)),
	}
	force := forceFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return c.change(cmd, args[0]+" was removed", map[string]any{"removed": args[0]}, withForce(*force, "REMOVE", args[0])...)
	}
	return cmd
}

func newClusterLeave(c *remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "leave --addr HOST:PORT",
		Short: "Make a node leave the cluster and stop",
		Long: `Make the node at --addr leave the cluster. It transfers leadership if necessary,
finishes pending calls, and stops with exit code 0. To add it again, start it
with an empty data directory and --join.

A node that is only stopped with SIGTERM remains a member.

The change is refused for the last voter, or if it would leave no reachable quorum.`,
		Example: "  limitd cluster leave --addr 127.0.0.1:6384",
		Args:    cobra.NoArgs,
	}
	force := forceFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if c.Addr == "" {
			return errors.New("--addr is missing: specify the node that should leave")
		}
		hosts, err := client.Hosts(c.Addr)
		nodes, _ := c.EachNode(cmd.Context()) // a name may stand for several
		if len(nodes) != 1 {
			return cmp.Or(err, errors.New("--addr must name only the node that should leave"))
		}
		return c.change(cmd, "the node at "+hosts[0]+" has left and is stopping", map[string]any{"left": hosts[0]}, withForce(*force, "LEAVE")...)
	}
	return cmd
}

func newClusterTransfer(c *remote) *cobra.Command {
	return &cobra.Command{
		Use:   "transfer [ID]",
		Short: "Transfer leadership to a node, or to any caught-up voter",
		Example: `  limitd cluster transfer
  limitd cluster transfer n2`,
		Args: cmdutil.WithUsage(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			call := []any{"TRANSFER"}
			for _, a := range args {
				call = append(call, a)
			}
			return c.change(cmd, "leadership transferred", map[string]any{"transferred": true}, call...)
		},
	}
}
