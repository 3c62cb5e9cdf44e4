package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"limitd/cluster"
	"limitd/fsm"
	"limitd/internal/base/logging"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/config"
	"limitd/internal/server"
)

// serveFlags are the flags of `limitd serve`.
type serveFlags struct {
	source config.Source
	lab    server.Lab
	join   server.Join
	asks   bool // --join was given
	check  bool

	featureLevel int
}

func newServe() *cobra.Command {
	var f serveFlags
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run one node",
		Long: `Run one node until SIGTERM or SIGINT.

With --config, run the node that --node selects from the file. Without it, run a
durable single-node cluster.

Flags override environment variables, which override the file. Each flag has a
variable: --data-dir is LIMITD_DATA_DIR. SIGHUP reloads certificates, users and
the log level. Changed certificate files are also reloaded without a signal.
A repeated --peers, --discover or --zones adds to the list.

LIMITD_CLUSTER_SECRET and LIMITD_PASSWORDS can replace the files of secrets, and
variables such as LIMITD_TLS_KEY can hold PEM text instead of a path.

With --peers, every node can run the same command. The listed nodes bootstrap a
cluster once all of them are up and empty; later, an empty node joins it.

With --discover, a node joins the cluster that it finds under a DNS name, and the
leader replaces voters that stop or die. Start that cluster with "limitd cluster init",
or let --init-once do so.

With --join, a node with an empty data directory joins a running cluster through
any member, and is promoted to voter once it has caught up. A node that is
already a member ignores --join. It refuses to start if it is the only member of
its cluster, and --join leads to another.

A node stops when it is removed from its cluster. The exit code is 0 after
"limitd cluster leave" and 3 otherwise. With --discover, a node that was removed
while it was away joins again instead. A node also exits with 3 if it starts
after its cluster was recovered or restored without it.

On the first signal, a leader transfers leadership and keeps serving for 2s. The
node then drains its connections and stops. A second signal stops it immediately.
With --discover or --voters, it first waits up to --stop-timeout for a spare to get
its vote. If all nodes stop, those with --backup-to upload a final backup.`,
		Example: `  limitd serve
  limitd serve --listen 127.0.0.1:6390 --data-dir /var/lib/limitd
  limitd serve --peers n1.example,n2.example,n3.example --cluster-secret-file secret --requirepass-file password
  limitd serve --discover limitd.internal --cluster-secret-file secret --requirepass-file password
  limitd serve --config cluster.toml --node n1
  limitd serve --config cluster.toml --node n4 --join 127.0.0.1:6381
  limitd serve --node n2 --listen 127.0.0.1:6382 --peer-listen 127.0.0.1:7382 --data-dir n2 --join 127.0.0.1:6380`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	c.Flags().StringVar(&f.source.File, "config", "", "configuration `FILE` (TOML) of the cluster")
	c.Flags().StringVar(&f.source.Node, "node", "", "`ID` of this node (without --config: kept in the data directory)")
	c.Flags().StringVar(&f.join.Member, "join", "", "join a cluster through a member's client `ADDRESS`, if the data directory is empty")
	c.Flags().BoolVar(&f.join.NonVoter, "non-voter", false, "with --join, --peers or --discover, remain a non-voter until promoted")
	c.Flags().BoolVar(&f.check, "check", false, "validate the settings, passwords and certificates, and exit")
	c.Flags().IntVar(&f.featureLevel, "feature-level", 0, "keep the stored formats at level `N`, so that the previous release can be reinstalled; see docs/upgrading.md")
	for _, s := range config.Flags {
		if s.IsBool() {
			c.Flags().Bool(s.Flag, false, s.Usage)
		} else {
			c.Flags().String(s.Flag, "", s.Usage)
		}
	}
	for _, name := range []string{"peers", "discover", "zones"} {
		flag := c.Flags().Lookup(name)
		flag.Value = listFlag{flag.Value}
	}
	addLabFlags(c, &f.lab)
	return c
}

// flagsFromEnv sets the named flags from their variables, unless they were given.
func flagsFromEnv(flags *pflag.FlagSet, names ...string) error {
	for _, name := range names {
		variable := config.Variable(name)
		if text := os.Getenv(variable); text != "" && !flags.Changed(name) && flags.Set(name, text) != nil {
			return fmt.Errorf("%s: expected %s", variable, cmdutil.FlagTypes[flags.Lookup(name).Value.Type()])
		}
	}
	return nil
}

func (f *serveFlags) run(cmd *cobra.Command) error {
	if err := flagsFromEnv(cmd.Flags(), "config", "node", "join", "non-voter", "check", "feature-level"); err != nil {
		return err
	}
	f.asks = cmd.Flags().Changed("join")
	f.source.Getenv, f.source.KeptID, f.source.Flags = os.Getenv, server.KeptNodeID, map[string]string{}
	cmd.Flags().Visit(func(flag *pflag.Flag) { f.source.Flags[flag.Name] = flag.Value.String() })
	r, err := f.resolve()
	format := cmp.Or(r.Config.Log.Format, f.source.Flags["log-format"], os.Getenv("LIMITD_LOG_FORMAT"))
	if w, ok := cmd.ErrOrStderr().(*logWriter); ok {
		w.json = format == "json"
	}
	// A misspelt variable may be the cause of err.
	cmdutil.LogUnknownVariables(logging.New(cmd.ErrOrStderr(), format, slog.LevelWarn), cmd.Flags(), append(serveVariables(), r.Named...))
	if err != nil {
		return err
	}
	f.source.Node = r.Self.ID
	level := new(slog.LevelVar)
	level.Set(r.Config.Log.SlogLevel())
	log := logging.New(cmd.ErrOrStderr(), r.Config.Log.Format, level).With("node", r.Self.ID)
	start := server.Run
	if f.check {
		start = server.Check
	}
	return start(cmd.Context(), server.Options{
		Config: r.Config, Node: r.Self, Join: f.join, Lab: f.lab, Version: version,
		Log: log, Level: level, Reload: f.source.Load, FeatureLevel: f.featureLevel,
		StatusLog: logging.New(cmd.ErrOrStderr(), "json", slog.LevelInfo).With("node", r.Self.ID),
	})
}

// resolve loads the configuration and determines the node's ID.
func (f *serveFlags) resolve() (config.Resolved, error) {
	if f.source.Flags["feature-level"] != "" {
		if err := cluster.CheckFeatureLevel(f.featureLevel); err != nil {
			return config.Resolved{}, err
		}
	}
	r, err := f.source.Load()
	hasPeers := len(r.Config.Peers.Members) > 0
	discovers := len(r.Config.Peers.Discover) > 0
	if f.featureLevel != 0 && f.featureLevel < fsm.VersionSpares && (discovers || r.Config.Peers.Voters > 0) {
		return config.Resolved{}, fmt.Errorf("--feature-level %d: --discover and --voters need level %d: finish the upgrade first", f.featureLevel, fsm.VersionSpares)
	}
	if discovers && f.asks {
		return config.Resolved{}, errors.New("--join conflicts with --discover, which joins by itself")
	}
	if err == nil && f.join.NonVoter && !f.asks && !hasPeers && !discovers {
		return config.Resolved{}, errors.New("--non-voter requires --join with the address of a member, or --peers or --discover")
	}
	if hasPeers {
		f.source.Node = r.Self.ID
	}
	if err == nil && f.asks {
		err = f.join.Check(r.Config, r.Self) // before anything is written
	}
	if err == nil && !r.Listed && !f.check {
		r.Self.ID, err = server.NodeID(r.Self.Data, f.source.Node)
		r.Config.Nodes[0] = r.Self
	}
	return r, err
}

// addLabFlags adds the hidden flags for fault tests and benchmarks.
func addLabFlags(c *cobra.Command, l *server.Lab) {
	c.Flags().StringVar(&l.Trace, "trace", "", "write every decision to `FILE`, for checkers (trace/FORMAT.md)")
	c.Flags().Uint64Var(&l.SnapshotEvery, "snapshot-every", 0, "take a snapshot every `N` entries, and keep only N trailing entries")
	c.Flags().IntVar(&l.Portion, "snapshot-portion", 0, "treat snapshots with `N` or more changed records as large")
	c.Flags().StringVar(&l.Profiles, "profiles", "", "serve profiles on the Unix socket `FILE` (net/http/pprof)")
	c.Flags().DurationVar(&l.Distance, "simulate-distance", 0, "add a round trip of `DURATION` to all peer connections")
	for _, name := range []string{"simulate-distance", "trace", "snapshot-every", "snapshot-portion", "profiles"} {
		if err := c.Flags().MarkHidden(name); err != nil {
			panic(err) // it has been added above
		}
	}
}
