package backupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/cluster"
	"limitd/internal/base/osutil"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/config"
)

// recoverFlags are the flags of `limitd recover`.
type recoverFlags struct {
	dataDir, peers, advertise string
	yes, force, json          bool
}

// onlyLooked ends what `limitd recover` prints without --yes.
const onlyLooked = "\nNothing was changed. Run it again with --yes to make this node the only voter of the cluster.\n"

// mayBeServing replaces the next steps, which would discard the other nodes' data.
const mayBeServing = `
Before you start this node, run "limitd cluster nodes" on the others. If they have a quorum,
leave them as they are, and do not start this node where clients can reach it.
Otherwise start it, and have the others join it with empty data directories.
`

// NewRecover returns `limitd recover`.
func NewRecover() *cobra.Command {
	var f recoverFlags
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Rebuild a cluster from one node after permanent loss of quorum",
		Long: `Rebuild a cluster from one surviving node after permanent loss of quorum.
This is for a survivor that cannot run. Otherwise use "limitd cluster recover".

Stop all nodes first. Without --yes, this only shows what the data directory holds.
Compare the survivors and recover exactly one: the one with the highest last_term
or, if those are equal, the highest last_entry.

With --yes, the node becomes the cluster's only voter, with a new generation and
Raft ID. Its whole log is kept, including uncommitted entries. Charges that never
reached it are lost, so those units can be admitted again. Former members that
start after it exit with code 3; they must rejoin with empty directories.

The former members are asked first, with the peer credentials of "limitd serve":
its flags, its variables, or the file of --peers. If one reports a leader or needs
other credentials, the recovery is refused. Those that cannot be asked are listed.

The old files are moved to before-recovery-<n> in the data directory. If recovery
is interrupted, the node does not start until you run the command again.`,
		Example: `  limitd recover --data-dir limitd-data/n3 --peers cluster.toml
  limitd recover --data-dir limitd-data/n3 --peers cluster.toml --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	cmd.Flags().StringVar(&f.dataDir, "data-dir", "", "data `DIRECTORY` of the survivor")
	cmd.Flags().StringVar(&f.peers, "peers", "", "configuration `FILE` (TOML) of the cluster, which supplies the survivor's peer address")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "perform the recovery")
	cmd.Flags().BoolVar(&f.force, "force", false, "recover even if a former member reports a leader or needs other credentials")
	addCredentialFlags(cmd.Flags())
	cmd.Flags().BoolVar(&f.json, "json", false, "print JSON")
	cmd.Flags().StringVar(&f.advertise, "peer-advertise", "", "the survivor's peer address, `HOST:PORT`, if no file lists the nodes")
	_ = cmd.MarkFlagRequired("data-dir")
	cmd.MarkFlagsMutuallyExclusive("peers", "peer-advertise")
	return cmd
}

func (f recoverFlags) run(cmd *cobra.Command) (err error) {
	var cfg config.Config
	switch {
	case f.advertise != "":
		if _, err := config.CheckAddress(f.advertise); err != nil {
			return fmt.Errorf("--peer-advertise: %w", err)
		}
	case f.peers == "":
		return errors.New("--peers FILE or --peer-advertise HOST:PORT is required")
	default:
		if cfg, err = config.Load(f.peers); err != nil {
			return fmt.Errorf("--peers: %w", err)
		}
	}
	id, err := cluster.NodeOf(f.dataDir)
	if err != nil {
		return fmt.Errorf("--data-dir %s: %w", f.dataDir, err)
	}
	self, ok := cfg.Node(id)
	if f.advertise != "" {
		self = config.Node{ID: id, Peer: f.advertise}
	} else if !ok {
		return fmt.Errorf("--peers: %s does not list node %s, which owns %s: add the node with its new addresses", f.peers, id, f.dataDir)
	}
	ask, err := memberAsker(cmd.Context(), cmd.Flags(), cfg, self)
	if err != nil {
		return err
	}
	if !f.yes {
		return f.inspect(cmd.OutOrStdout(), ask)
	}
	var members formerMembers
	r, err := cluster.RecoverIf(f.dataDir, self.Member(), func(s cluster.Survey) error {
		members = ask(s)
		if f.force {
			return nil
		}
		return members.objection()
	})
	if err != nil {
		return err
	}
	next := f.nextLines(cfg, self)
	if members.withLeader()+members.refusing() != "" {
		next = mayBeServing
	}
	return f.print(cmd.OutOrStdout(), append(recoveryPairs(r), members.pairs()...), surveyText(r.Survey)+members.String()+next)
}

func (f recoverFlags) inspect(out io.Writer, ask func(cluster.Survey) formerMembers) error {
	s, err := cluster.Inspect(f.dataDir)
	if err != nil {
		return err
	}
	members, end := ask(s), onlyLooked
	ps := append(surveyPairs(s), members.pairs()...)
	if refusal := cmp.Or(cluster.CheckSuperseded(f.dataDir), members.objection()); refusal != nil {
		end = fmt.Sprintf("\nNothing was changed. With --yes, it would be refused: %v\n", refusal)
		if f.json {
			ps = append(ps, cmdutil.Pair{Name: "refusal", Value: refusal.Error()})
		}
	}
	return f.print(out, ps, surveyText(s)+members.String()+end)
}

func (f recoverFlags) print(out io.Writer, ps []cmdutil.Pair, text string) error {
	if f.json {
		return cmdutil.PrintJSON(out, cmdutil.Object(ps))
	}
	if err := cmdutil.PrintPairs(out, ps); err != nil {
		return err
	}
	_, err := fmt.Fprint(out, text)
	return err
}

func surveyPairs(s cluster.Survey) []cmdutil.Pair {
	return []cmdutil.Pair{
		{Name: "node", Value: s.ID},
		{Name: "raft_id", Value: s.RaftID},
		{Name: "cluster_id", Value: s.ClusterID},
		{Name: "generation", Value: s.Generation},
		{Name: "last_term", Value: s.LastTerm},
		{Name: "last_entry", Value: s.LastIndex()},
		{Name: "committed_at_least", Value: s.CommittedAtLeast},
		{Name: "entries_beyond", Value: s.Uncertain},
		{Name: "last_batch", Value: s.Last},
		{Name: "cluster_time", Value: time.Unix(0, s.Time).UTC().Format(time.RFC3339Nano)},
		{Name: "records", Value: s.Records},
		{Name: "snapshot_index", Value: s.SnapshotIndex},
		{Name: "log_first", Value: s.LogFirst},
		{Name: "log_last", Value: s.LogLast},
		{Name: "voters", Value: strings.Join(s.Voters, " ")},
		{Name: "non_voters", Value: strings.Join(s.NonVoters, " ")},
	}
}

// recoveryPairs shows what the node was and what it is now.
func recoveryPairs(r cluster.Recovery) []cmdutil.Pair {
	ps := surveyPairs(r.Survey)
	at := slices.IndexFunc(ps, func(p cmdutil.Pair) bool { return p.Name == "last_term" })
	return slices.Concat(ps[:at], []cmdutil.Pair{
		{Name: "new_raft_id", Value: r.NewRaftID},
		{Name: "new_generation", Value: r.Generation},
	}, ps[at:], []cmdutil.Pair{{Name: "old_files", Value: r.Backup}})
}

// surveyText says what the figures mean for the operator.
func surveyText(s cluster.Survey) string {
	var b strings.Builder
	if !slices.Contains(s.Voters, s.RaftID) {
		fmt.Fprintf(&b, "\nWARNING: %s is not a voter in its latest configuration. It may have been removed or be far behind. Use another survivor if possible.\n", s.ID)
	}
	fmt.Fprintf(&b, "\nKept: everything up to entry %d.", s.LastIndex())
	if s.Uncertain > 0 {
		fmt.Fprintf(&b, " %d of them, above entry %d, may never have been committed; their charges are kept.", s.Uncertain, s.CommittedAtLeast)
	}
	fmt.Fprintf(&b, `
Lost: any committed entries that %s never received, after entry %d or replacing its last entries.
This node cannot tell whether there are any. The units they charged can be admitted again.
`, s.ID, s.LastIndex())
	return b.String()
}

// nextLines are what to type after a recovery.
func (f recoverFlags) nextLines(cfg config.Config, self config.Node) string {
	if f.peers == "" {
		return fmt.Sprintf("\nStop the other nodes, and start %s as usual. Then move their data away, and start them with --peers or --join.\n", self.ID)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\nStart %s:\n  %s\n", self.ID, serveLine(f.peers, self, f.dataDir))
	if len(cfg.Nodes) == 1 {
		return b.String()
	}
	b.WriteString("Then start the other nodes one at a time. Move their old data away first.\n")
	for _, n := range cfg.Nodes {
		if n.ID != self.ID {
			fmt.Fprintf(&b, "  mv %s %s.lost\n  %s --join %s\n", osutil.ShellQuote(n.Data), osutil.ShellQuote(strings.TrimRight(n.Data, "/")), serveLine(f.peers, n, n.Data), self.Member().Resp)
		}
	}
	return b.String()
}

// serveLine starts a node that the file lists, with its data in dataDir.
func serveLine(file string, n config.Node, dataDir string) string {
	line := fmt.Sprintf("limitd serve --config %s --node %s", osutil.ShellQuote(file), n.ID)
	if !samePath(n.Data, dataDir) {
		line += " --data-dir " + osutil.ShellQuote(dataDir)
	}
	return line
}

func samePath(a, b string) bool {
	absA, errA := filepath.Abs(a)
	absB, errB := filepath.Abs(b)
	return errA == nil && errB == nil && absA == absB
}
