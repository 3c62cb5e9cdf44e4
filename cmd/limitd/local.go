package main

import (
	"path/filepath"

	"github.com/spf13/cobra"

	"limitd/internal/cli/local"
)

func newLocal() *cobra.Command {
	var o local.Options
	cmd := &cobra.Command{
		Use:   "local",
		Short: "Run a cluster of several nodes on this machine",
		Long: `Run a cluster on this machine until Ctrl-C, with one process and one data
directory per node. The data is kept for the next run.

The configuration is in DIRECTORY/cluster.toml and the log of node n2 is in
DIRECTORY/n2.log, beside n2.pid. If a node exits, the command to restart it is printed.`,
		Example: `  limitd local --proxy
  limitd local --shards 2
  limitd local --demo
  limitd local --remote 2 --delay 80ms
  limitd local --nodes 5 --port 9001 --dir ./five`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case cmd.Flags().Changed("dir"):
			case o.Demo:
				o.Dir = filepath.Join(o.Dir, "demo")
			case o.Shards > 0:
				o.Dir = filepath.Join(o.Dir, "shards")
			}
			o.HTTP.Explicit = cmd.Flags().Changed("http-port")
			return local.Run(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	cmd.Flags().IntVar(&o.Nodes, "nodes", 3, "`NUMBER` of nodes")
	cmd.Flags().StringVar(&o.Dir, "dir", "limitd-local", "`DIRECTORY` for data, logs and cluster.toml")
	cmd.Flags().IntVar(&o.Port, "port", 6381, "client `PORT` of the first node; peers use this port + 1000")
	cmd.Flags().IntVar(&o.HTTP.Port, "http-port", 0, "HTTP `PORT` of the first node, or 0 for none (default: --port + 2000, if available)")
	cmd.Flags().StringVar(&o.Durability, "durability", "sync", "`MODE` for policies that set none: sync, or async to answer before the commit")
	cmd.Flags().BoolVar(&o.Demo, "demo", false, "load the example policies if there are none, and send 10 minutes of traffic; --dir defaults to limitd-local/demo")
	cmd.Flags().IntVar(&o.Remote.Count, "remote", 0, "`NUMBER` of further nodes: non-voters behind a simulated distance")
	cmd.Flags().DurationSliceVar(&o.Remote.Delays, "delay", nil, "round trip to the remote nodes, as one `DURATION` or one for each, such as 80ms,160ms")
	cmd.Flag("delay").DefValue = "80ms"
	cmd.Flags().BoolVar(&o.Proxy, "proxy", false, "also run the proxy, on the port below --port, unless that is taken")
	cmd.Flags().IntVar(&o.Shards, "shards", 0, "`NUMBER` of shards, up to 4, with a proxy for cluster clients; their nodes begin at --port + 10")
	return cmd
}
