// Command limitd is a rate limiter that Redis clients talk to.
//
// It is one binary with two sides. `limitd serve` runs one node of a cluster,
// `limitd local` a whole cluster on this machine. The other verbs are clients:
// they speak RESP to a running node, as any Redis client could.
//
// This package assembles the command tree, and has the subcommands that run and configure a node.
// The others are in internal/cli: limitcmd, clustercmd, backupcmd and proxycmd.
//
// Exit codes, the same for every verb: 0 allowed or done, 1 denied, 2 an error,
// 3 the node stopped itself because going on would not have been safe.
package main

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/redis/go-redis/v9/logging"
	"github.com/spf13/cobra"

	"limitd/internal/cli/backupcmd"
	"limitd/internal/cli/clustercmd"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/cli/limitcmd"
	"limitd/internal/cli/proxycmd"
	"limitd/internal/server"
)

const (
	exitOK     = 0
	exitDenied = 1
	exitError  = 2
	exitFatal  = 3
)

// The help lists commands in the order in which they are added.
func init() { cobra.EnableCommandSorting = false }

func main() {
	logging.Disable() // the client library's: its errors are returned too
	os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
}

// run is main without the process: it returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := newRoot()
	root.SetArgs(limitcmd.QuantityIsNoFlag(args))
	root.SetOut(stdout)
	log := &logWriter{w: stderr}
	root.SetErr(log)
	err := root.ExecuteContext(ctx)
	log.end()
	var fatal *server.FatalError
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, cmdutil.ErrDenied):
		return exitDenied
	case errors.As(err, &fatal):
		log.lastLine("this node has stopped itself: " + fatal.Error())
		return exitFatal
	default:
		log.lastLine(err.Error())
		return exitError
	}
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "limitd",
		Short: "A replicated rate limiter for Redis clients",
		Long: `limitd is a Raft-replicated rate limiter that speaks the Redis protocol.

Exit codes: 0 allowed or done, 1 denied, 2 error, 3 the node stopped itself.`,
		Example: `  limitd local --proxy                                # three nodes on this machine
  redis-cli -p 6380 CL.THROTTLE user:42 15 16 86400   # in another terminal
  limitd explain 100/1m`,
		Args:          cobra.NoArgs,
		RunE:          cmdutil.ShowHelp,
		Version:       version,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.SetVersionTemplate(versionLine())
	root.PersistentPreRun = warnOfMisspeltVariables
	root.SetFlagErrorFunc(cmdutil.FlagError)
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, c := range commands {
			c.GroupID = title
			root.AddCommand(c)
		}
	}
	group("Run limitd", newLocal(), clustercmd.WithChartCheck(newServe()), proxycmd.NewProxy(version), newDev())
	group("Move from Redis", proxycmd.NewImport(), proxycmd.NewMirror())
	group("Watch the traffic", limitcmd.NewTop(), limitcmd.NewKeys(), limitcmd.NewEvents())
	group("Try limits and policies", limitcmd.NewThrottle(), limitcmd.NewTake(), limitcmd.NewCheck(),
		limitcmd.NewPolicy(), limitcmd.NewExplain(), limitcmd.NewSimulate())
	group("Manage callers", limitcmd.NewUsage(), limitcmd.NewBan(), limitcmd.NewCredit(),
		limitcmd.NewHolds(), limitcmd.NewAdjust(), limitcmd.NewPurge())
	group("Operate a cluster", clustercmd.NewCluster(), clustercmd.NewHealth(), newConfig(), newSecret(),
		clustercmd.NewShard(), backupcmd.NewMigrateLog())
	group("Back up and recover", backupcmd.NewBackup(), backupcmd.NewSnapshot(), backupcmd.NewRecover())
	root.AddCommand(newVersion(), clustercmd.NewIdle())
	cmdutil.RefuseRepeats(root)
	return root
}
