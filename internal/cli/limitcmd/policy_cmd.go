package limitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// NewPolicy returns `limitd policy`.
func NewPolicy() *cobra.Command {
	c := &remote{}
	cmd := &cobra.Command{
		Use: "policy", Short: "Check, apply and inspect policies", Args: cobra.NoArgs, RunE: cmdutil.ShowHelp,
		Long: "All policies are one TOML document, which several files can make up. FILE may be a\ndirectory, or - for standard input. See docs/policies.md.",
	}
	c.AddFlags(cmd)
	add := func(use, short string, args cobra.PositionalArgs, run func(*cobra.Command, []string) error) {
		cmd.AddCommand(&cobra.Command{Use: use, Short: short, Args: cmdutil.WithUsage(args), RunE: run})
	}
	add("check FILE...", "Validate a document without a server", cobra.MinimumNArgs(1), c.checkPolicies)
	add("list", "List the policies with their rules and attributes", cobra.NoArgs, c.listPolicies)
	add("get [VERSION]", "Print the current or an earlier document", cobra.MaximumNArgs(1), func(cmd *cobra.Command, args []string) error {
		text, err := c.policyText(cmd, args...)
		if err != nil || text == "" {
			return cmp.Or(err, errors.New(`there are no policies yet; add them with "limitd policy apply FILE"`))
		}
		return c.Print(cmd, cmdutil.Object{{Name: "document", Value: text}}, text)
	})
	add("history", "List the stored versions", cobra.NoArgs, c.showHistory)
	add("overrides [POLICY]", "List the overrides of one policy, or of all", cobra.MaximumNArgs(1), c.listOverrides)
	reset := verb(cmd, "reset POLICY [RULE] [NAME=VALUE...]", "Clear one caller's counters and blocks", 2, func(cmd *cobra.Command, args []string) error {
		if args[1] == "" {
			cmdutil.Warn(cmd, "the rule is empty, so this resets the caller under all rules")
		}
		return c.Report(cmd, "rules", "rules reset: %v\n", withFlags(cmd, words(args, "RL.POLICY", "RESET"), "note", "NOTE")...)
	})
	noteFlag(reset)
	cmd.AddCommand(newPolicyApply(c), newPolicyDiff(c), newPolicyRollback(c), newPolicyOverride(c), newPolicyImport(c))
	cmd.AddCommand(cmdutil.NewSchema("policy", "policy file", policy.Schema))
	return cmd
}

func (c *remote) checkPolicies(cmd *cobra.Command, args []string) error {
	_, doc, err := cmdutil.LoadPolicies(cmd, args...)
	if invalid, ok := errors.AsType[cmdutil.InvalidDocument](err); ok {
		return errors.Join(err, c.Print(cmd, cmdutil.Object{{Name: "valid", Value: false}, {Name: "errors", Value: invalid.Problems}}, ""))
	}
	if err != nil {
		return err
	}
	names := doc.Names()
	summary := fmt.Sprintf("%d policies", len(names))
	if len(names) == 1 {
		summary = "policy " + names[0]
	}
	return c.Print(cmd, cmdutil.Object{{Name: "valid", Value: true}, {Name: "policies", Value: names}}, "ok: "+summary+"\n")
}

// policyText returns the stored document, or "" if there is none.
func (c *remote) policyText(cmd *cobra.Command, version ...string) (string, error) {
	reply, err := c.Call(cmd.Context(), client.Timeout, words(version, "RL.POLICY", "GET")...)
	text, _ := reply.(string)
	return text, err
}

func newPolicyOverride(c *remote) *cobra.Command {
	var limits []string
	var ttl string
	var remove bool
	cmd := &cobra.Command{
		Use: "override POLICY RULE [NAME=VALUE...]", Short: "Replace a rule's limits for one caller",
		Example: `  limitd policy override api quota customer=acme --limit fixed:20000000/month --ttl 365d
  limitd policy override api quota customer=acme --limit unlimited --ttl forever --note "our own monitor"
  limitd policy override api quota customer=acme --delete`,
		Args: cmdutil.WithUsage(cobra.MatchAll(cobra.MinimumNArgs(2), attributesFrom(2))),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch call := words(args, "RL.POLICY", "OVERRIDE"); {
			case remove && limits == nil && ttl == "":
				return c.Report(cmd, "deleted", "overrides deleted: %v\n", withFlags(cmd, append(call, "DELETE"), "note", "NOTE")...)
			case !remove && limits != nil && ttl != "":
				return c.setOverride(cmd, append(words(limits, append(call, "LIMITS")...), "TTL", ttl))
			}
			return errors.New("give --limit and --ttl, or --delete")
		},
	}
	cmd.Flags().StringArrayVar(&limits, "limit", nil, "`LIMIT` that applies instead, or unlimited; may be repeated")
	cmd.Flags().StringVar(&ttl, "ttl", "", "`DURATION` after which the override expires, such as 30d, or forever")
	cmd.Flags().BoolVar(&remove, "delete", false, "delete the override")
	noteFlag(cmd)
	return cmd
}

// setOverride sends NOTE even without one, for the reply to say what the override drops. A cluster
// that cannot take it has refused the command, which is then sent as it was.
func (c *remote) setOverride(cmd *cobra.Command, call []any) error {
	note := cmd.Flags().Lookup("note").Value.String()
	reply, err := c.Call(cmd.Context(), client.Timeout, append(slices.Clip(call), "NOTE", note)...)
	if text, _ := client.ErrorReply(err); note == "" && (strings.HasPrefix(text, "ERR use RL.POLICY") || text == limiter.NeedsUpgrade.Error()) {
		reply, err = c.Call(cmd.Context(), client.Timeout, call...)
	}
	if err != nil {
		return err
	}
	if warning := service.OverrideWarning(fmt.Sprint(reply)); warning != "" {
		cmdutil.Warn(cmd, warning)
	}
	return c.Print(cmd, cmdutil.Object{{Name: "result", Value: "OK"}}, "OK\n")
}

func (c *remote) listOverrides(cmd *cobra.Command, args []string) error {
	all, err := c.collect(cmd, "RL.POLICY", "OVERRIDES", append(args, policy.AllPolicies)[0])
	switch {
	case err != nil:
		return err
	case c.JSON:
		return cmdutil.PrintJSON(cmd.OutOrStdout(), all)
	}
	return printListing(cmd.OutOrStdout(), all)
}
