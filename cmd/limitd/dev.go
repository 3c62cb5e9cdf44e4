package main

import (
	"fmt"
	"log/slog"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"limitd/internal/base/logging"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/server"
)

// The distances of the other ports of `limitd dev` from --port.
const (
	devHTTPOffset = 2000
	devGRPCOffset = 3000
)

func newDev() *cobra.Command {
	var port int
	var clock string
	var policies []string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a node in memory, for development and tests",
		Long: `Run one node on loopback until Ctrl-C, with the default settings and no password.
It stores nothing on disk, and prints its addresses once it answers.

With --clock manual, time stands still until RL.TIME ADVANCE moves it, by up to
50 years in all.`,
		Example: `  limitd dev --policy policies.toml
  limitd dev --port 0 --clock manual --json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			switch {
			case clock != "real" && clock != "manual":
				return fmt.Errorf("--clock %.32q: expected real or manual", clock)
			case port < 0 || port > 65535-devGRPCOffset:
				return fmt.Errorf("--port %d: expected 0 to %d", port, 65535-devGRPCOffset)
			}
			level := new(slog.LevelVar)
			level.Set(slog.LevelWarn)
			o := server.DevOptions{RESPPort: port, ManualClock: clock == "manual", Version: version, Log: logging.New(cmd.ErrOrStderr(), "text", level)}
			if port != 0 {
				o.HTTPPort, o.GRPCPort = port+devHTTPOffset, port+devGRPCOffset
			}
			if len(policies) > 0 {
				if o.Policies, _, err = cmdutil.LoadPolicies(cmd, policies...); err != nil {
					return err
				}
			}
			o.Ready = func(resp, http, grpc string) error {
				if asJSON {
					return cmdutil.PrintJSON(cmd.OutOrStdout(), map[string]any{"resp": resp, "http": "http://" + http, "grpc": grpc})
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "RESP  %s\nHTTP  http://%s\ngRPC  %s\n", resp, http, grpc)
				return err
			}
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
			defer stop()
			return server.RunDev(ctx, o)
		},
	}
	cmd.Flags().IntVar(&port, "port", 6380, "`PORT` for RESP; HTTP uses this + 2000 and gRPC this + 3000; 0 picks free ports")
	cmd.Flags().StringArrayVar(&policies, "policy", nil, "policy `FILE` or directory to load; can be repeated")
	cmd.Flags().StringVar(&clock, "clock", "real", "`MODE`: real, or manual")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the addresses as JSON")
	return cmd
}
