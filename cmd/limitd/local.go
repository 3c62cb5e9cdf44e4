package main

import (
	"path/filepath"

	"github.com/spf13/cobra"

	"limitd/internal/cli/local"
)

func newLocal() *cobra.Command {
	var nodes, port, httpPort int
	var dir, durability string
	var demo bool
	var remote local.Remote
	cmd := &cobra.Command{
		Use:   "local",
		Short: "Run a cluster of several nodes on this machine",
		Long: `Run a cluster on this machine until Ctrl-C, with one process and one data
directory per node. The data is kept for the next run.

The configuration is in DIRECTORY/cluster.toml and the log of node n2 is in
DIRECTORY/n2.log. If a node exits, the command to restart it is printed.`,
		Example: `  limitd local
  limitd local --demo
  limitd local --remote 2 --delay 80ms
  limitd local --nodes 5 --port 9001 --dir ./five`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if demo && !cmd.Flags().Changed("dir") {
				dir = filepath.Join(dir, "demo")
			}
			return local.Run(cmd.Context(), cmd.OutOrStdout(), dir, nodes, port, local.HTTP{Explicit: cmd.Flags().Changed("http-port"), Port: httpPort}, demo, durability, remote)
		},
	}
	cmd.Flags().IntVar(&nodes, "nodes", 3, "`NUMBER` of nodes")
	cmd.Flags().StringVar(&dir, "dir", "limitd-local", "`DIRECTORY` for data, logs and cluster.toml")
	cmd.Flags().IntVar(&port, "port", 6381, "client `PORT` of the first node; peers use this port + 1000")
	cmd.Flags().IntVar(&httpPort, "http-port", 0, "HTTP `PORT` of the first node, or 0 for none (default: --port + 2000, if available)")
	cmd.Flags().StringVar(&durability, "durability", "sync", "`MODE` for policies that set none: sync, or async to answer before the commit")
	cmd.Flags().BoolVar(&demo, "demo", false, "load the example policies if there are none, and send 10 minutes of traffic; --dir defaults to limitd-local/demo")
	cmd.Flags().IntVar(&remote.Count, "remote", 0, "`NUMBER` of further nodes: non-voters behind a simulated distance")
	cmd.Flags().DurationSliceVar(&remote.Delays, "delay", nil, "round trip to the remote nodes, as one `DURATION` or one for each, such as 80ms,160ms (default 80ms)")
	return cmd
}
