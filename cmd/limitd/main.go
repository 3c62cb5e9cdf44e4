// Command limitd is a rate limiter that Redis clients talk to.
//
// It is one binary with two sides. `limitd serve` runs one node of a cluster,
// `limitd local` a whole cluster on this machine. The other verbs are clients:
// they speak RESP to a running node, as any Redis client could.
//
// This package holds only flags, subcommands and their output. The work is done in
// internal/config, internal/server, internal/cli/local, internal/client and internal/cli/explain.
//
// Exit codes, the same for every verb: 0 allowed or done, 1 denied, 2 an error,
// 3 the node stopped itself because going on would not have been safe.
package main

import (
	"context"
	"errors"
	"io"
	"os"

	"limitd/internal/server"

	"github.com/redis/go-redis/v9/logging"
	"github.com/spf13/cobra"
)

const (
	exitOK     = 0
	exitDenied = 1
	exitError  = 2
	exitFatal  = 3
)

// errDenied ends `limitd throttle` on a denial: an answer, not a failure, so
// nothing is printed for it.
var errDenied = errors.New("denied")

// The help lists commands in the order in which they are added.
func init() { cobra.EnableCommandSorting = false }

func main() {
	logging.Disable() // the client library's: its errors are returned too
	os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
}

// run is main without the process: it returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := newRoot()
	root.SetArgs(quantityIsNoFlag(args))
	root.SetOut(stdout)
	log := &logWriter{w: stderr}
	root.SetErr(log)
	err := root.ExecuteContext(ctx)
	log.end()
	var fatal *server.FatalError
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, errDenied):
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
		RunE:          showHelp,
		Version:       version,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.SetVersionTemplate(versionLine())
	root.PersistentPreRun = warnOfMisspeltVariables
	root.SetFlagErrorFunc(flagError)
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, c := range commands {
			c.GroupID = title
			root.AddCommand(c)
		}
	}
	group("Run limitd", newLocal(), withChartCheck(newServe()), newProxy(), newDev())
	group("Move from Redis", newImport(), newMirror())
	group("Watch the traffic", newTop(), newKeys(), newEvents())
	group("Try limits and policies", newThrottle(), newTake(), newCheck(), newPolicy(), newExplain(), newSimulate())
	group("Manage callers", newUsage(), newBan(), newCredit(), newHolds(), newAdjust(), newPurge())
	group("Operate a cluster", newCluster(), newHealth(), newConfig(), newSecret(), newShard(), newMigrateLog())
	group("Back up and recover", newBackup(), newSnapshot(), newRecover())
	root.AddCommand(newVersion(), newIdle())
	refuseRepeats(root)
	return root
}

// showHelp is what a command does that only holds others. It makes the command
// runnable, and so its cobra.NoArgs refuses verbs that do not exist.
func showHelp(cmd *cobra.Command, _ []string) error { return cmd.Help() }
