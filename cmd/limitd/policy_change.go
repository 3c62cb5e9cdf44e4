package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"limitd/internal/policy"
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

// replacePolicies sends a command that puts next in place of current, and warns about what that
// has removed. With ask, removing a policy needs the user's consent.
func (c *remote) replacePolicies(cmd *cobra.Command, current string, next *policy.Document, ask bool, call ...any) error {
	removed := slices.DeleteFunc(storedDocument(current).Names(), func(name string) bool { return next.Policies[name] != nil })
	if ask && len(removed) > 0 {
		if err := confirmRemoval(cmd, removed); err != nil {
			return err
		}
	}
	lost, uncounted := c.countLosses(cmd, current, next)
	if err := c.report(cmd, "version", versionInForce, call...); err != nil {
		return err
	}
	if len(removed) > 0 {
		warn(cmd, fmt.Sprintf(`this removed the policies %v; "limitd policy rollback VERSION" with the previous version restores them`, removed))
	}
	if uncounted != nil {
		warn(cmd, "this may have affected overrides, bans or credits, which could not be listed: "+uncounted.Error())
	}
	lost.warn(cmd, true)
	return nil
}
