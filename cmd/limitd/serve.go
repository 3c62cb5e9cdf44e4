package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"limitd/cluster"
	"limitd/internal/config"
	"limitd/internal/osutil"
	"limitd/internal/server"
)

// serveFlags are the flags of `limitd serve`.
type serveFlags struct {
	config, node, listen, peerListen, dataDir string

	passFile, store string

	lab  server.Lab
	join server.Join
	asks bool // --join was given
}

func newServe() *cobra.Command {
	var f serveFlags
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run one node",
		Long: `Run one node until SIGTERM or SIGINT.

With --config, run the node that --node selects from the file. Without it, run a
durable single-node cluster.

With --join, a node with an empty data directory joins a running cluster through
any member, and is promoted to voter once it has caught up. A node that is
already a member ignores --join.

A node stops when it is removed from its cluster. The exit code is 0 after
"limitd cluster leave" and 3 otherwise.

On the first signal, a leader transfers leadership and keeps serving for 2s. The
node then drains its connections and stops. A second signal stops it immediately.`,
		Example: `  limitd serve
  limitd serve --listen 127.0.0.1:6390 --data-dir /var/lib/limitd
  limitd serve --config cluster.toml --node n1
  limitd serve --config cluster.toml --node n4 --join 127.0.0.1:6381
  limitd serve --node n2 --listen 127.0.0.1:6382 --peer-listen 127.0.0.1:7382 --data-dir n2 --join 127.0.0.1:6380`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.asks = cmd.Flags().Changed("join")
			cfg, self, err := f.resolve()
			if err != nil {
				return err
			}
			log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)).With("node", self.ID)
			return server.Run(cmd.Context(), server.Options{Config: cfg, Node: self, Join: f.join, Lab: f.lab, Version: version, Log: log})
		},
	}
	c.Flags().StringVar(&f.config, "config", "", "configuration `FILE` (TOML) of the cluster")
	c.Flags().StringVar(&f.node, "node", "", "`ID` of this node (without --config: kept in the data directory)")
	c.Flags().StringVar(&f.listen, "listen", "127.0.0.1:6380", "`ADDRESS` for clients, without --config")
	c.Flags().StringVar(&f.peerListen, "peer-listen", "127.0.0.1:7380", "`ADDRESS` for other nodes, without --config")
	c.Flags().StringVar(&f.dataDir, "data-dir", "", "data `DIRECTORY` (default: the node's data setting, or limitd-data without --config)")
	c.Flags().StringVar(&f.join.Member, "join", "", "join a cluster through a member's client `ADDRESS`, if the data directory is empty")
	c.Flags().BoolVar(&f.join.NonVoter, "non-voter", false, "with --join, remain a non-voter until promoted")
	c.Flags().StringVar(&f.passFile, "requirepass-file", "", "`FILE` whose first line is the password that clients need, without --config")
	c.Flags().StringVar(&f.store, "log-store", "", "log `STORE`, bolt or wal, without --config (default: the data directory's store, or "+cluster.NewStore+" in a new one)")
	addLabFlags(c, &f.lab)
	c.MarkFlagsMutuallyExclusive("config", "listen")
	c.MarkFlagsMutuallyExclusive("config", "peer-listen")
	c.MarkFlagsMutuallyExclusive("config", "requirepass-file")
	c.MarkFlagsMutuallyExclusive("config", "log-store")
	return c
}

// resolve makes the configuration that the flags ask for, and picks this node's part.
func (f serveFlags) resolve() (config.Config, config.Node, error) {
	if f.join.NonVoter && !f.asks {
		return config.Config{}, config.Node{}, errors.New("--non-voter requires --join with the address of a member")
	}
	if f.config == "" {
		return f.single()
	}
	cfg, err := config.Load(f.config)
	if err != nil {
		return config.Config{}, config.Node{}, err
	}
	ids := make([]string, len(cfg.Nodes))
	for i, n := range cfg.Nodes {
		ids[i] = n.ID
	}
	if f.node == "" {
		return config.Config{}, config.Node{}, fmt.Errorf("--node is missing: choose a node from %s (%s)", f.config, strings.Join(ids, ", "))
	}
	self, ok := cfg.Node(f.node)
	if !ok {
		return config.Config{}, config.Node{}, fmt.Errorf("--node %s is not in %s, which lists %s", f.node, f.config, strings.Join(ids, ", "))
	}
	if f.dataDir != "" {
		self.Data = f.dataDir
	}
	if f.asks {
		err = f.join.Check(cfg, self)
	}
	return cfg, self, err
}

// single is a node without a file: a cluster of one, or one that joins.
func (f serveFlags) single() (config.Config, config.Node, error) {
	cfg := config.Default()
	self := config.Node{ID: f.node, RESP: f.listen, Peer: f.peerListen, Data: f.dataDir}
	if self.Data == "" {
		self.Data = "limitd-data"
	}
	if self.ID == "" {
		self.ID = "n-000000" // for the check below; the real one needs the data directory
	}
	cfg.Nodes = []config.Node{self}
	cfg.Raft.LogStore = f.store
	var err error
	if cfg.RequirePass, err = f.readPassword(); err != nil {
		return config.Config{}, config.Node{}, err
	}
	err = cfg.Validate()
	var es config.KeyErrors
	if errors.As(err, &es) {
		flags := strings.NewReplacer("node[0].resp", "--listen", "node[0].peer", "--peer-listen", "node[0].id", "--node", "node[0].data", "--data-dir", "raft.log_store", "--log-store")
		for _, e := range es {
			e.Key, e.Msg = flags.Replace(e.Key), flags.Replace(e.Msg)
			if open, _, found := strings.Cut(e.Msg, ": add the line"); found {
				e.Msg = open + ": pass --requirepass-file, or use a loopback address such as 127.0.0.1"
			}
		}
		return config.Config{}, config.Node{}, es
	}
	if f.asks {
		if err := f.join.Check(cfg, self); err != nil { // before anything is written
			return config.Config{}, config.Node{}, err
		}
	}
	if self.ID, err = server.NodeID(self.Data, f.node); err != nil {
		return config.Config{}, config.Node{}, err
	}
	cfg.Nodes[0] = self
	return cfg, self, nil
}

// readPassword reads the file of --requirepass-file.
func (f serveFlags) readPassword() (string, error) {
	if f.passFile == "" {
		return "", nil
	}
	b, err := os.ReadFile(f.passFile)
	if err != nil {
		return "", fmt.Errorf("--requirepass-file %s: %w", f.passFile, osutil.Cause(err))
	}
	password, _, _ := strings.Cut(string(b), "\n")
	if password = strings.TrimSuffix(password, "\r"); password == "" {
		return "", fmt.Errorf("--requirepass-file %s: its first line is empty: write the password there", f.passFile)
	}
	return password, nil
}

// addLabFlags adds the hidden flags for fault tests and benchmarks.
func addLabFlags(c *cobra.Command, l *server.Lab) {
	c.Flags().StringVar(&l.Trace, "trace", "", "write every decision to `FILE`, for checkers (trace/FORMAT.md)")
	c.Flags().Uint64Var(&l.SnapshotEvery, "snapshot-every", 0, "take a snapshot every `N` entries, and keep only N trailing entries")
	c.Flags().IntVar(&l.Portion, "snapshot-portion", 0, "treat snapshots with `N` or more changed records as large")
	c.Flags().StringVar(&l.Profiles, "profiles", "", "serve profiles on the Unix socket `FILE` (net/http/pprof)")
	for _, name := range []string{"trace", "snapshot-every", "snapshot-portion", "profiles"} {
		if err := c.Flags().MarkHidden(name); err != nil {
			panic(err) // it has been added above
		}
	}
}
