package limitcmd

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"limitd/limiter"
)

// sumPrefixes is `limitd keys --by-prefix`.
func (c *keysCommand) sumPrefixes(cmd *cobra.Command, under string) error {
	sums := map[string]limiter.Prefix{}
	var step limiter.PrefixPage
	crowded := false
	for more := true; more; more = step.Cursor != 0 {
		err := c.CallJSON(cmd, &step, "RL.PREFIXES", under, "CURSOR", step.Cursor)
		if err != nil {
			return err
		}
		crowded = crowded || step.Crowded
		for _, p := range step.Prefixes {
			sums[p.Prefix] = addPrefix(p, sums[p.Prefix])
		}
	}
	if crowded {
		cmd.PrintErrln("warning: there are too many prefixes to tell all apart, so some of their keys count as (other)")
	}
	all := []limiter.Prefix{}
	for _, p := range sums {
		if p.PermanentKeys > 0 || !c.noTTL {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b limiter.Prefix) int {
		return cmp.Or(cmp.Compare(b.PermanentBytes, a.PermanentBytes), cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Prefix, b.Prefix))
	})
	all = firstRows(cmd, all, c.rows, "there are more prefixes")
	return c.Print(cmd, all, formatRows("PREFIX\tKEYS\tBYTES\tNO-TTL KEYS\tNO-TTL BYTES\tEXAMPLE", all, func(p limiter.Prefix) string {
		return fmt.Sprintf("%s\t%d\t%d\t%d\t%d\t%s", cmp.Or(p.Prefix, "(other)"), p.Keys, p.Bytes, p.PermanentKeys, p.PermanentBytes, p.Example)
	}))
}

func addPrefix(p, earlier limiter.Prefix) limiter.Prefix {
	p.Keys += earlier.Keys
	p.Bytes += earlier.Bytes
	p.PermanentKeys += earlier.PermanentKeys
	p.PermanentBytes += earlier.PermanentBytes
	if earlier.PermanentKeys > 0 {
		p.Example = earlier.Example
	}
	return p
}
