package limitcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/internal/policy"
	"limitd/internal/service"
)

// storedDocument compiles a document of the cluster. One that this binary cannot read counts
// as empty, so that it can still be replaced.
func storedDocument(text string) *policy.Document {
	doc, err := policy.Load([]byte(text))
	if err != nil {
		return &policy.Document{}
	}
	return doc
}

// replacePolicies sends a command that puts next in place of current, and prints the node's
// warnings. With ask, removing a policy needs the user's consent.
func (c *remote) replacePolicies(cmd *cobra.Command, current string, next change, ask bool, call ...any) error {
	removed := slices.DeleteFunc(storedDocument(current).Names(), func(name string) bool { return next.doc.Policies[name] != nil })
	if ask && len(removed) > 0 {
		if err := c.review(cmd, next); err != nil {
			return err
		}
		if err := confirmRemoval(cmd, removed); err != nil {
			return err
		}
	}
	reply, err := c.Call(cmd.Context(), client.Timeout, append(slices.Clip(call), "WITHWARNINGS")...)
	older := givesNoWarnings(err)
	if older {
		reply, err = c.Call(cmd.Context(), client.Timeout, call...)
		reply = []any{"version", reply}
	}
	if err != nil {
		return err
	}
	review, err := cmdutil.Pairs(reply)
	if err != nil {
		return err
	}
	version := cmdutil.Object(review).Get("version")
	if err := c.Print(cmd, cmdutil.Object{{Name: "version", Value: version}}, fmt.Sprintf("version %v is in force\n", version)); err != nil {
		return err
	}
	if len(removed) > 0 {
		cmdutil.Warn(cmd, fmt.Sprintf(`this removed the policies %v; "limitd policy rollback VERSION" with the previous version restores them`, removed))
	}
	if older && current != "" {
		cmdutil.Warn(cmd, notCounted)
	}
	next.warn(cmd, review)
	return nil
}

// change is a document that is to replace the cluster's.
type change struct {
	doc    *policy.Document
	review []any // the arguments of RL.POLICY REVIEW
	local  bool  // it is from files, whose own warnings have been printed with their names
}

// warn prints the warnings of a reply, except those that the command line gives itself.
func (ch change) warn(cmd *cobra.Command, review cmdutil.Object) {
	warnings, _ := cmdutil.Objects(review.Get("warnings"))
	for _, w := range warnings {
		if kind := w.Get("type"); kind != service.WarnPolicies && (kind != service.WarnDocument || !ch.local) {
			cmdutil.Warn(cmd, fmt.Sprint(w.Get("message")))
		}
	}
}

// review prints the warnings that a change would cause.
func (c *remote) review(cmd *cobra.Command, next change) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, append([]any{"RL.POLICY", "REVIEW"}, next.review...)...)
	if givesNoWarnings(err) {
		cmdutil.Warn(cmd, notCounted)
		return nil
	}
	if err != nil {
		return err
	}
	review, err := cmdutil.Pairs(reply)
	next.warn(cmd, review)
	return err
}

const notCounted = "this node's release cannot count the overrides, bans, credits and totals that a change affects"

// givesNoWarnings reports whether a node before 0.4.0 has refused REVIEW or WITHWARNINGS, without running the command.
func givesNoWarnings(err error) bool {
	reply, _ := client.ErrorReply(err)
	return slices.ContainsFunc([]string{"ERR unknown subcommand", "ERR use RL.POLICY SET", "ERR wrong number of arguments"}, func(prefix string) bool {
		return strings.HasPrefix(reply, prefix)
	})
}
