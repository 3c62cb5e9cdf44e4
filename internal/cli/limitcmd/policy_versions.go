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
)

// stored is a version of the cluster's document. Version 0 is empty.
type stored struct {
	version int64
	text    string
}

func (c *remote) history(cmd *cobra.Command) ([]cmdutil.Object, error) {
	reply, err := c.Call(cmd.Context(), client.Timeout, "RL.POLICY", "HISTORY")
	if err != nil {
		return nil, err
	}
	return cmdutil.Objects(reply)
}

func (c *remote) currentPolicies(cmd *cobra.Command) (s stored, err error) {
	versions, err := c.history(cmd)
	if len(versions) == 0 {
		return s, err
	}
	s.version = versions[0].Number("version")
	s.text, err = c.policyText(cmd, fmt.Sprint(s.version))
	return s, err
}

func (c *remote) showHistory(cmd *cobra.Command, _ []string) error {
	versions, err := c.history(cmd)
	switch {
	case err != nil:
		return err
	case c.JSON:
		return cmdutil.PrintJSON(cmd.OutOrStdout(), versions)
	}
	hasMessage := func(v cmdutil.Object) bool { return v.Get("message") != nil }
	if slices.ContainsFunc(versions, hasMessage) && !hasMessage(versions[0]) { // the first row names the columns
		versions[0] = append(versions[0], cmdutil.Pair{Name: "message", Value: ""})
	}
	return cmdutil.PrintTable(cmd.OutOrStdout(), versions)
}

// listPolicies shows only the names to a user who may not read the document.
func (c *remote) listPolicies(cmd *cobra.Command, _ []string) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, "RL.POLICY", "LIST")
	if err != nil {
		return err
	}
	text, err := c.policyText(cmd)
	if refusal, _ := client.ErrorReply(err); err != nil && !strings.HasPrefix(refusal, "NOPERM") {
		return err
	}
	names, _ := reply.([]any)
	doc, rows := storedDocument(text), []cmdutil.Object{}
	for _, name := range names {
		row := cmdutil.Object{{Name: "policy", Value: name}}
		if p := doc.Policies[fmt.Sprint(name)]; p != nil {
			rules := []string{}
			for _, r := range p.Rules {
				rules = append(rules, r.Name)
			}
			row = append(row, cmdutil.Pair{Name: "rules", Value: rules}, cmdutil.Pair{Name: "attributes", Value: append([]string{}, p.AttributeNames()...)})
		}
		rows = append(rows, row)
	}
	if c.JSON || len(rows) == 0 {
		return c.Print(cmd, rows, "no policies\n")
	}
	return cmdutil.PrintTable(cmd.OutOrStdout(), rows)
}

func newPolicyDiff(c *remote) *cobra.Command {
	var merge bool
	var from, to uint64
	cmd := &cobra.Command{
		Use: "diff FILE... | --from VERSION [--to VERSION]", Short: "Show what applying files would change, or what changed between versions",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch given := cmd.Flags().Changed; {
			case len(args) > 0 && !given("from") && !given("to"):
				return c.diffFiles(cmd, args, merge)
			case len(args) > 0 || merge || !given("from"):
				return errors.New("give files, or --from VERSION and optionally --to VERSION")
			case given("to"):
				return c.diffVersions(cmd, fmt.Sprint(from), fmt.Sprint(to))
			}
			return c.diffVersions(cmd, fmt.Sprint(from))
		},
	}
	cmd.Flags().BoolVar(&merge, "merge", false, mergeUsage)
	cmd.Flags().Uint64Var(&from, "from", 0, "compare the stored `VERSION` with a later one")
	cmd.Flags().Uint64Var(&to, "to", 0, "that later `VERSION` (default: the current one)")
	return cmd
}

func (c *remote) diffFiles(cmd *cobra.Command, args []string, merge bool) error {
	files, err := cmdutil.ReadPolicyFiles(cmd, args)
	if err != nil {
		return err
	}
	text, doc, current, err := c.propose(cmd, files, merge)
	if err != nil {
		return err
	}
	if err := c.printDiff(cmd, current.text, string(text)); err != nil || current.version == 0 {
		return err
	}
	return c.review(cmd, change{doc: doc, review: []any{text}, local: true})
}

func (c *remote) diffVersions(cmd *cobra.Command, from string, to ...string) error {
	before, err := c.policyText(cmd, from)
	if err != nil {
		return err
	}
	after, err := c.policyText(cmd, to...)
	if err != nil {
		return err
	}
	return c.printDiff(cmd, before, after)
}

func (c *remote) printDiff(cmd *cobra.Command, before, after string) error {
	changes, err := policy.Diff([]byte(before), []byte(after))
	if err != nil {
		return err
	}
	var out strings.Builder
	for _, ch := range changes {
		if ch.Old != "" {
			fmt.Fprintf(&out, "- %s = %s\n", ch.Key, ch.Old)
		}
		if ch.New != "" {
			fmt.Fprintf(&out, "+ %s = %s\n", ch.Key, ch.New)
		}
	}
	return c.Print(cmd, changes, cmp.Or(out.String(), "no changes\n"))
}

func newPolicyRollback(c *remote) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "rollback VERSION", Short: "Apply an earlier document as a new version", Args: cmdutil.WithUsage(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := c.policyText(cmd, args[0])
			if err != nil {
				return err
			}
			current, err := c.policyText(cmd)
			if err != nil {
				return err
			}
			next := change{doc: storedDocument(text), review: []any{"VERSION", args[0]}}
			return c.replacePolicies(cmd, current, next, !yes && onTerminal(cmd), "RL.POLICY", "ROLLBACK", args[0])
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, yesUsage)
	return cmd
}
