package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"limitd/cluster"
	"limitd/internal/config"
)

// peerKeys are the settings of `limitd serve` that a call to a peer port needs.
var peerKeys = []string{"peers.secret_file", "peers.ca", "peers.cert", "peers.key", "peers.allow_plaintext", "peers.insecure"}

func addPeerFlags(flags *pflag.FlagSet) {
	for _, s := range config.Flags {
		switch {
		case !slices.Contains(peerKeys, s.Key):
		case s.IsBool():
			flags.Bool(s.Flag, false, "as for serve; used to ask the former members")
		default:
			flags.String(s.Flag, "", "`FILE`, as for serve; used to ask the former members")
		}
	}
}

// overridePeers applies the variables and then the flags, as `limitd serve` does. It reports whether any was set.
func overridePeers(p *config.Peers, flags *pflag.FlagSet) (given bool, err error) {
	files := map[string]*string{"peers.secret_file": &p.SecretFile, "peers.ca": &p.CA, "peers.cert": &p.Cert, "peers.key": &p.Key}
	switches := map[string]*bool{"peers.allow_plaintext": &p.AllowPlaintext, "peers.insecure": &p.Insecure}
	for _, s := range config.Flags {
		if !slices.Contains(peerKeys, s.Key) {
			continue
		}
		text := ""
		for _, name := range s.Variables() {
			text = cmp.Or(os.Getenv(name), text)
		}
		if flags.Changed(s.Flag) {
			text, given = flags.Lookup(s.Flag).Value.String(), true
		}
		switch {
		case text == "":
		case s.IsBool():
			if *switches[s.Key], err = strconv.ParseBool(text); err != nil {
				return given, fmt.Errorf("%s: expected true or false", config.Variable(s.Flag))
			}
		default:
			*files[s.Key] = text
		}
	}
	return given, nil
}

// formerMembers is what the other nodes have answered before a recovery.
type formerMembers []cluster.FormerMember

// memberAsker returns a function that asks the former members of self's cluster.
func memberAsker(ctx context.Context, flags *pflag.FlagSet, cfg config.Config, self config.Node) (func(cluster.Survey) formerMembers, error) {
	byFlag, err := overridePeers(&cfg.Peers, flags)
	if err != nil {
		return nil, err
	}
	credentials, unusable := cfg.Peers.Credentials(self)
	if unusable != nil && byFlag {
		return nil, unusable
	}
	// The files that the configuration names may be lost too, which must not prevent a recovery.
	return func(s cluster.Survey) formerMembers {
		members := cluster.AskFormerMembers(ctx, s, cluster.Config{Members: cfg.Members(), TLS: credentials, Insecure: cfg.Peers.Insecure && unusable == nil})
		for i, m := range members {
			if m.Err != nil && unusable != nil {
				members[i].Err = unusable
			}
		}
		return members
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

func (ms formerMembers) pairs() []pair {
	return []pair{
		{"members_running", ms.named(func(m cluster.FormerMember) bool { return m.HasData })},
		{"members_with_leader", ms.withLeader()},
		{"members_not_asked", ms.named(func(m cluster.FormerMember) bool { return m.Err != nil })},
	}
}

func (ms formerMembers) String() string {
	var b strings.Builder
	for _, m := range ms {
		switch {
		case m.Err != nil:
			fmt.Fprintf(&b, "Could not ask %s, so check yourself that it is not running: %v\n", m.ID, m.Err)
		case m.HasLeader:
			fmt.Fprintf(&b, "WARNING: %s at %s reports a leader, so a cluster is serving. A recovery would make a second one.\n", m.ID, m.Peer)
		case m.HasData:
			fmt.Fprintf(&b, "WARNING: %s at %s is running with its data. Stop it, or it may form a quorum with nodes that return.\n", m.ID, m.Peer)
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "\n" + b.String()
}
