package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/config"
)

// serveVariables returns the variables that may be set beside a node.
func serveVariables() []string {
	names := append(config.Variables(), cmdutil.ClientVariables...)
	newServe().Flags().VisitAll(func(flag *pflag.Flag) {
		if !flag.Hidden {
			names = append(names, config.Variable(flag.Name))
		}
	})
	return names
}

// warnOfMisspeltVariables is for the other subcommands. They run in the environment of a node or an
// application, so they mention only a name that is close to one of their own.
func warnOfMisspeltVariables(cmd *cobra.Command, _ []string) {
	if cmd.Name() == "serve" || cmd.Name() == "proxy" {
		return
	}
	own := append([]string{config.EnvClusterSecret}, cmdutil.ClientVariables...)
	for _, name := range cmdutil.UnknownVariables(serveVariables()) {
		if nearest := cmdutil.NearestVariable(name, own); nearest != "" {
			cmdutil.Warn(cmd, "ignoring the unknown variable "+name+"; did you mean "+nearest+"?")
		}
	}
}
