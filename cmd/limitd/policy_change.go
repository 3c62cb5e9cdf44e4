package main

import (
	"fmt"
	"maps"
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
	lifted, uncounted := c.liftedOverrides(cmd, current, next)
	if err := c.report(cmd, "version", versionInForce, call...); err != nil {
		return err
	}
	if len(removed) > 0 {
		warn(cmd, fmt.Sprintf(`this removed the policies %v; "limitd policy rollback VERSION" with the previous version restores them`, removed))
	}
	if uncounted != nil {
		warn(cmd, "this may have lifted overrides, which could not be listed: "+uncounted.Error())
	}
	warnLifted(cmd, "lifted", lifted)
	return nil
}

// liftedOverrides counts, by rule, the overrides of the current document that next ignores.
func (c *remote) liftedOverrides(cmd *cobra.Command, current string, next *policy.Document) (map[string]int, error) {
	lifted := map[string]int{}
	for name, p := range storedDocument(current).Policies {
		if !p.Rekeyed(next.Policies[name]) {
			continue
		}
		overrides, err := c.overrides(cmd, name)
		if err != nil {
			return nil, err
		}
		for _, o := range overrides {
			if rule := fmt.Sprint(o.get("rule")); p.Lifts(next.Policies[name], rule, fmt.Sprint(o.get("key"))) {
				lifted["rule "+rule+" of policy "+name]++
			}
		}
	}
	return lifted, nil
}

func warnLifted(cmd *cobra.Command, verb string, lifted map[string]int) {
	for _, rule := range slices.Sorted(maps.Keys(lifted)) {
		noun := "overrides"
		if lifted[rule] == 1 {
			noun = "override"
		}
		warn(cmd, fmt.Sprintf("this %s %d %s of %s, because it removes the rule or changes its name, key, budget or mode", verb, lifted[rule], noun, rule))
	}
}
