package backupcmd

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"limitd/cluster"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/config"
)

// credentialFlags are the flags of `limitd serve` that name its peer credentials.
var credentialFlags = []string{"cluster-secret-file", "peer-ca", "peer-cert", "peer-key"}

func addCredentialFlags(flags *pflag.FlagSet) {
	for _, name := range credentialFlags {
		flags.String(name, "", "`FILE`, as for serve; used to ask the former members")
	}
}

// formerMembers is what the other nodes have answered before a recovery.
type formerMembers []cluster.FormerMember

// memberAsker returns a function that asks the former members of self's cluster.
func memberAsker(ctx context.Context, flags *pflag.FlagSet, cfg config.Config, self config.Node) (func(cluster.Survey) formerMembers, error) {
	given := map[string]string{}
	for _, name := range credentialFlags {
		if flags.Changed(name) {
			given[name] = flags.Lookup(name).Value.String()
		}
	}
	peers, err := config.Source{Flags: given, Getenv: os.Getenv}.OverridePeers(cfg.Peers)
	if err != nil {
		return nil, err
	}
	// The files that the configuration names may be lost too, which must not prevent a recovery.
	credentials, unusable := peers.Credentials(self)
	if unusable != nil && len(given) > 0 {
		return nil, unusable
	}
	return func(s cluster.Survey) formerMembers {
		answers := cluster.AskFormerMembers(ctx, s, cluster.Config{Members: cfg.Members(), TLS: credentials})
		for i, m := range answers {
			if m.Refused && unusable != nil {
				answers[i].Err = unusable
			}
		}
		return answers
	}, nil
}

// named returns the IDs of the members for which is holds, separated by spaces.
func (ms formerMembers) named(is func(cluster.FormerMember) bool) string {
	var ids []string
	for _, m := range ms {
		if is(m) {
			ids = append(ids, m.ID)
		}
	}
	return strings.Join(slices.Compact(ids), " ")
}

func (ms formerMembers) withLeader() string {
	return ms.named(func(m cluster.FormerMember) bool { return m.HasLeader })
}

func (ms formerMembers) refusing() string {
	return ms.named(func(m cluster.FormerMember) bool { return m.Refused })
}

// objection returns why the recovery needs --force, or nil.
func (ms formerMembers) objection() error {
	if ids := ms.withLeader(); ids != "" {
		return fmt.Errorf("a cluster is still serving (a leader is reported by %s), and a recovery would make a second one: "+
			"if you stopped this node for the recovery, start it again. To rehearse on a copy of the directory, pass --force", ids)
	}
	if ids := ms.refusing(); ids != "" {
		return fmt.Errorf("a cluster may still be serving, because the peer credentials are missing or were not accepted by %s: "+
			"pass those of `limitd serve`, such as --cluster-secret-file, or --force", ids)
	}
	return nil
}

func (ms formerMembers) pairs() []cmdutil.Pair {
	return []cmdutil.Pair{
		{Name: "members_running", Value: ms.named(func(m cluster.FormerMember) bool { return m.HasData || m.Refused })},
		{Name: "members_with_leader", Value: ms.withLeader()},
		{Name: "members_not_asked", Value: ms.named(func(m cluster.FormerMember) bool { return m.Err != nil })},
	}
}

func (ms formerMembers) String() string {
	var b strings.Builder
	for _, m := range ms {
		switch {
		case m.Refused:
			fmt.Fprintf(&b, "WARNING: %s is running, and could not be asked whether it has a leader: %v\n", m.ID, m.Err)
		case m.Err != nil:
			fmt.Fprintf(&b, "Could not ask %s, so check yourself that it is not running: %v\n", m.ID, m.Err)
		case m.HasLeader:
			fmt.Fprintf(&b, "WARNING: %s at %s reports a leader.\n", m.ID, m.Peer)
		case m.HasData:
			fmt.Fprintf(&b, "WARNING: %s at %s is running with its data, and may form a quorum with nodes that return.\n", m.ID, m.Peer)
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "\n" + b.String()
}
