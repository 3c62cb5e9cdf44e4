package limitcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/internal/policy"
	"limitd/limiter"
)

// NewBan returns `limitd ban`.
func NewBan() *cobra.Command {
	cmd, c := group("ban", "Deny every check that carries a value", `  limitd ban add api user=mallory --for 1h --note "ticket 4711"
  limitd ban add '*' ip=203.0.113.0/24
  limitd ban remove api user=mallory
  limitd ban list`)
	add := verb(cmd, "add POLICY|'*' NAME=VALUE", "Ban a value, a hash or a range of addresses", 1, c.addBan)
	add.Flags().String("for", "", "`DURATION` after which the ban ends, such as 1h, or forever (the default)")
	noteFlag(add)
	noteFlag(verb(cmd, "remove POLICY|'*' NAME=VALUE", "Remove a ban", 1, c.removeBan))
	cmd.AddCommand(&cobra.Command{Use: "list [POLICY]", Short: "List bans", Args: cmdutil.WithUsage(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error { return c.list(cmd, words(args, "RL.BAN", "LIST")) }})
	return cmd
}

func (c *remote) addBan(cmd *cobra.Command, args []string) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, withFlags(cmd, words(args, "RL.BAN", "ADD"), "for", "TTL", "note", "NOTE")...)
	if err != nil {
		return err
	}
	if _, caution, found := strings.Cut(fmt.Sprint(reply), limiter.Caution); found {
		cmdutil.Warn(cmd, caution)
	}
	return c.Print(cmd, cmdutil.Object{{Name: "result", Value: "OK"}}, "OK\n")
}

// maxNamedBans bounds the remaining bans that a removal names.
const maxNamedBans = 5

// removeBan also names the bans that still match the value: a range, or one under other policies.
func (c *remote) removeBan(cmd *cobra.Command, args []string) error {
	err := c.reportChange(cmd, "removed", "bans removed: %v\n", "there is no such ban; `limitd ban list` shows each with its policy",
		withFlags(cmd, words(args, "RL.BAN", "DEL"), "note", "NOTE"))
	if err != nil {
		return err
	}
	value, _ := policy.ParseAttr([]byte(args[len(args)-1]))
	readings, named := new(policy.Document).Readings(value), 0
	err = c.pages(cmd, []any{"RL.BAN", "LIST", "CURSOR"}, func(bans []cmdutil.Object) error {
		for _, b := range bans {
			scope, key := fmt.Sprint(b.Get("policy")), fmt.Sprint(b.Get("key"))
			applies := scope == args[0] || scope == policy.AllPolicies || args[0] == policy.AllPolicies
			if applies && named < maxNamedBans && slices.ContainsFunc(readings, func(t policy.Target) bool { return t.NamedBy(key) }) {
				cmdutil.Warn(cmd, fmt.Sprintf("the ban on %s under '%s' still applies", key, scope))
				named++
			}
		}
		return nil
	})
	if err != nil {
		cmdutil.Warn(cmd, "other bans may still apply, but could not be listed: "+err.Error())
	}
	return nil
}
