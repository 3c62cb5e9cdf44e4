package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/client"
	"limitd/internal/policy"
)

// losses counts what a change of the document leaves without effect. The keys name the place.
type losses struct {
	overrides, bans map[string]int64
	credited, units map[string]int64 // callers with credits, and what they have left
}

// countLosses compares the current document with the next. After an error, the counts are incomplete.
func (c *remote) countLosses(cmd *cobra.Command, current string, next *policy.Document) (losses, error) {
	l := losses{map[string]int64{}, map[string]int64{}, map[string]int64{}, map[string]int64{}}
	forgetful := map[string][]string{} // of each attribute: the policies that cease to use it
	for name, p := range storedDocument(current).Policies {
		heir := next.Policies[name]
		if p.Rekeyed(heir) {
			overrides, err := c.overrides(cmd, name)
			if err != nil {
				return l, err
			}
			for _, o := range overrides {
				if rule := fmt.Sprint(o.get("rule")); p.Lifts(heir, rule, fmt.Sprint(o.get("key"))) {
					l.overrides["rule "+rule+" of policy "+name]++
				}
			}
		}
		if p.MayStrand(heir) {
			err := c.eachRow(cmd, []any{"RL.USAGE", name, "STATE", "credited", "CURSOR"}, func(row object) {
				if rule := fmt.Sprint(row.get("rule")); p.Strands(heir, rule, fmt.Sprint(row.get("key"))) {
					place := "rule " + rule + " of policy " + name
					l.credited[place]++
					l.units[place] += min(row.number("credits"), 1<<62-l.units[place])
				}
			})
			if err != nil {
				return l, err
			}
		}
		for _, attribute := range p.Forgotten(heir) {
			forgetful[attribute] = append(forgetful[attribute], name)
		}
	}
	if len(forgetful) == 0 {
		return l, nil
	}
	return l, c.eachRow(cmd, []any{"RL.BAN", "LIST", "CURSOR"}, func(ban object) {
		attribute, _, _ := strings.Cut(fmt.Sprint(ban.get("key")), "=")
		for _, name := range forgetful[attribute] {
			if scope := ban.get("policy"); scope == name || scope == policy.AllPolicies && next.Policies[name] != nil {
				l.bans[attribute+" under policy "+name]++
			}
		}
	})
}

// eachRow visits the rows of a listing. A release without the command has none.
func (c *remote) eachRow(cmd *cobra.Command, call []any, visit func(object)) error {
	err := c.pages(cmd, call, func(rows []object) error {
		for _, row := range rows {
			visit(row)
		}
		return nil
	})
	if reply, _ := client.ErrorReply(err); strings.HasPrefix(reply, "ERR unknown command") {
		return nil
	}
	return err
}

// warn reports the losses of a change that is proposed, or done.
func (l losses) warn(cmd *cobra.Command, done bool) {
	lift, strand := "would lift", "would strand"
	if done {
		lift, strand = "lifted", "stranded"
	}
	for _, place := range slices.Sorted(maps.Keys(l.overrides)) {
		warn(cmd, fmt.Sprintf("this %s %s of %s, because it removes the rule or changes its name, key, budget or mode", lift, numberOf(l.overrides[place], "override"), place))
	}
	for _, place := range slices.Sorted(maps.Keys(l.bans)) {
		warn(cmd, fmt.Sprintf("this %s %s on %s, because it removes the policy or the attribute; a ban matches only checks that still send that name", strand, numberOf(l.bans[place], "ban"), place))
	}
	for _, place := range slices.Sorted(maps.Keys(l.credited)) {
		warn(cmd, fmt.Sprintf("this %s %s of %s under %s, because it removes the rule or its fixed limit, or changes its name, key, budget or mode",
			strand, numberOf(l.units[place], "credit"), numberOf(l.credited[place], "caller"), place))
	}
}

func numberOf(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
