package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/base/osutil"
	"limitd/internal/client"
	"limitd/internal/policy"
	"limitd/limiter"
)

func newPolicy() *cobra.Command {
	c := &remote{}
	cmd := &cobra.Command{
		Use: "policy", Short: "Check, apply and inspect policies", Args: cobra.NoArgs, RunE: showHelp,
		Long: "All policies are one TOML document. FILE may be - for standard input. See docs/policies.md.",
	}
	c.flags(cmd)
	add := func(use, short string, args cobra.PositionalArgs, run func(*cobra.Command, []string) error) {
		cmd.AddCommand(&cobra.Command{Use: use, Short: short, Args: withUsage(args), RunE: run})
	}
	add("check FILE", "Validate a document without a server", cobra.ExactArgs(1), c.checkPolicies)
	add("diff FILE", "Show what applying a document would change", cobra.ExactArgs(1), c.diffPolicies)
	add("get [VERSION]", "Print the current or an earlier document", cobra.MaximumNArgs(1), func(cmd *cobra.Command, args []string) error {
		text, err := c.policyText(cmd, args...)
		if err != nil || text == "" {
			return cmp.Or(err, errors.New(`there are no policies yet; add them with "limitd policy apply FILE"`))
		}
		return c.print(cmd, object{{"document", text}}, text)
	})
	add("history", "List the stored versions", cobra.NoArgs, func(cmd *cobra.Command, _ []string) error {
		return c.show(cmd, printTable, "RL.POLICY", "HISTORY")
	})
	add("rollback VERSION", "Apply an earlier document as a new version", cobra.ExactArgs(1), func(cmd *cobra.Command, args []string) error {
		text, err := c.policyText(cmd, args[0])
		if err != nil {
			return err
		}
		return c.replacePolicies(cmd, storedDocument(text), "RL.POLICY", "ROLLBACK", args[0])
	})
	add("overrides POLICY", "List a policy's overrides", cobra.ExactArgs(1), c.listOverrides)
	add("reset POLICY [RULE] [NAME=VALUE...]", "Clear one caller's counters and blocks", cobra.MatchAll(cobra.MinimumNArgs(2), attributesFrom(2)), func(cmd *cobra.Command, args []string) error {
		return c.report(cmd, "rules", "rules reset: %v\n", words(args, "RL.POLICY", "RESET")...)
	})
	cmd.AddCommand(newPolicyApply(c), newPolicyOverride(c), newPolicyImport(c))
	return cmd
}

const versionInForce = "version %v is in force\n"

// openInput opens a file, or standard input for "-", and returns its name for messages.
func openInput(cmd *cobra.Command, file string) (io.ReadCloser, string, error) {
	if file == "-" {
		return io.NopCloser(cmd.InOrStdin()), "standard input", nil
	}
	f, err := os.Open(file)
	return f, file, err
}

// loadPolicies reads and validates a document. It prints each problem as FILE:LINE: text.
func loadPolicies(cmd *cobra.Command, file string) (text []byte, doc *policy.Document, err error) {
	in, name, err := openInput(cmd, file)
	if err == nil {
		defer in.Close()
		text, err = io.ReadAll(io.LimitReader(in, policy.MaxDocument+1))
	}
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read %s: %w", name, osutil.Cause(err))
	}
	doc, err = policy.Parse(text)
	if problems, ok := errors.AsType[policy.Problems](err); ok {
		for _, p := range problems {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s:%d: %s\n", name, p.Line, p.Text())
		}
		err = invalidDocument{name, problems}
	}
	if err == nil {
		for _, p := range doc.Warnings {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s:%d: warning: %s\n", name, p.Line, p.Text())
		}
	}
	return text, doc, err
}

type invalidDocument struct {
	name     string
	problems policy.Problems
}

func (e invalidDocument) Error() string { return e.name + " is not a valid policy document" }

func (c *remote) checkPolicies(cmd *cobra.Command, args []string) error {
	_, doc, err := loadPolicies(cmd, args[0])
	if invalid, ok := errors.AsType[invalidDocument](err); ok {
		return errors.Join(err, c.print(cmd, object{{"valid", false}, {"errors", invalid.problems}}, ""))
	}
	if err != nil {
		return err
	}
	names := doc.Names()
	summary := fmt.Sprintf("%d policies", len(names))
	if len(names) == 1 {
		summary = "policy " + names[0]
	}
	return c.print(cmd, object{{"valid", true}, {"policies", names}}, "ok: "+summary+"\n")
}

// policyText returns the stored document, or "" if there is none.
func (c *remote) policyText(cmd *cobra.Command, version ...string) (string, error) {
	reply, err := c.Call(cmd.Context(), client.Timeout, words(version, "RL.POLICY", "GET")...)
	text, _ := reply.(string)
	return text, err
}

func (c *remote) diffPolicies(cmd *cobra.Command, args []string) error {
	text, doc, err := loadPolicies(cmd, args[0])
	if err != nil {
		return err
	}
	current, err := c.policyText(cmd)
	if err != nil {
		return err
	}
	changes, err := policy.Diff([]byte(current), text)
	if err != nil {
		return err
	}
	lifted, err := c.liftedOverrides(cmd, current, doc)
	if err != nil {
		return err
	}
	defer warnLifted(cmd, "would lift", lifted)
	var out strings.Builder
	for _, ch := range changes {
		if ch.Old != "" {
			fmt.Fprintf(&out, "- %s = %s\n", ch.Key, ch.Old)
		}
		if ch.New != "" {
			fmt.Fprintf(&out, "+ %s = %s\n", ch.Key, ch.New)
		}
	}
	return c.print(cmd, changes, cmp.Or(out.String(), "no changes\n"))
}

func newPolicyApply(c *remote) *cobra.Command {
	var ifVersion int64
	cmd := &cobra.Command{
		Use: "apply FILE", Short: "Replace all policies with those of a document", Args: withUsage(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, doc, err := loadPolicies(cmd, args[0])
			if err != nil {
				return err
			}
			call := []any{"RL.POLICY", "SET", text}
			if cmd.Flags().Changed("if-version") {
				call = append(call, "IFVERSION", ifVersion)
			}
			return c.replacePolicies(cmd, doc, call...)
		},
	}
	cmd.Flags().Int64Var(&ifVersion, "if-version", 0, "apply only if the current version is `N` (0: there is none)")
	return cmd
}

func newPolicyOverride(c *remote) *cobra.Command {
	var limits []string
	var ttl string
	var remove bool
	cmd := &cobra.Command{
		Use: "override POLICY RULE [NAME=VALUE...]", Short: "Replace a rule's limits for one caller, for a time",
		Example: `  limitd policy override api quota key=k9 --limit fixed:20000000/month --ttl 365d
  limitd policy override api quota key=k9 --delete`,
		Args: withUsage(cobra.MatchAll(cobra.MinimumNArgs(2), attributesFrom(2))),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch call := words(args, "RL.POLICY", "OVERRIDE"); {
			case remove && limits == nil && ttl == "":
				return c.report(cmd, "deleted", "overrides deleted: %v\n", append(call, "DELETE")...)
			case !remove && limits != nil && ttl != "":
				return c.setOverride(cmd, append(words(limits, append(call, "LIMITS")...), "TTL", ttl))
			}
			return errors.New("give --limit and --ttl, or --delete")
		},
	}
	cmd.Flags().StringArrayVar(&limits, "limit", nil, "`LIMIT` that applies instead; may be repeated")
	cmd.Flags().StringVar(&ttl, "ttl", "", "`DURATION` after which the override expires, such as 30d")
	cmd.Flags().BoolVar(&remove, "delete", false, "delete the override")
	return cmd
}

func (c *remote) setOverride(cmd *cobra.Command, call []any) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, call...)
	if err != nil {
		return err
	}
	result, why, found := strings.Cut(fmt.Sprint(reply), limiter.NoEffect)
	if found {
		warn(cmd, "the override has no effect while "+why)
	}
	return c.print(cmd, object{{"result", result}}, result+"\n")
}

func warn(cmd *cobra.Command, text string) { fmt.Fprintln(cmd.ErrOrStderr(), "limitd: warning:", text) }

func (c *remote) listOverrides(cmd *cobra.Command, args []string) error {
	all, err := c.overrides(cmd, args[0])
	switch {
	case err != nil:
		return err
	case c.json:
		return printJSON(cmd.OutOrStdout(), all)
	}
	return printTable(cmd.OutOrStdout(), all)
}

func (c *remote) overrides(cmd *cobra.Command, name string) ([]object, error) {
	all := []object{}
	for cursor := any(0); cursor != "0"; {
		reply, err := c.Call(cmd.Context(), client.Timeout, "RL.POLICY", "OVERRIDES", name, cursor)
		page, _ := reply.([]any)
		if len(page) != 2 {
			return nil, cmp.Or(err, fmt.Errorf("unexpected reply %v", reply))
		}
		rows, err := objects(page[1])
		if err != nil {
			return nil, err
		}
		all, cursor = append(all, rows...), page[0]
	}
	return all, nil
}
