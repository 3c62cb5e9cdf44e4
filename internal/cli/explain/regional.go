package explain

import (
	"fmt"
	"io"
	"math/big"
	"slices"
	"text/tabwriter"

	"limitd/algo"
	"limitd/internal/policy"
)

// Regional writes the largest excess of each enforced limit of a document, with that many non-voters.
func Regional(w io.Writer, doc *policy.Document, nonVoters int64) error {
	tab := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tab, "POLICY\tRULE\tLIMIT\tSHARE\tLARGEST EXCESS")
	for _, name := range doc.Names() {
		p := doc.Policies[name]
		for _, r := range p.Rules {
			var rows []string
			for _, limits := range r.LimitSets() {
				for _, l := range limits {
					share := policy.ShareOf(&l, p.Regional)
					if r.Adaptive != nil {
						largest, _ := algo.Parse(l.Resized(r.Adaptive.Max))
						share = max(share, policy.ShareOf(&largest, p.Regional))
					}
					if !r.Reportable() || !policy.Reportable(&l) {
						share = 0
					}
					rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%d\t%d\n", name, r.Name, l, share, new(big.Int).Mul(big.NewInt(share), big.NewInt(nonVoters))))
				}
			}
			slices.Sort(rows)
			for _, row := range slices.Compact(rows) {
				if r.Mode == policy.Enforce {
					fmt.Fprint(tab, row)
				}
			}
		}
	}
	err := tab.Flush()
	if err == nil {
		_, err = fmt.Fprintf(w, "\nThe excess is in units by which the limit or burst rises for each key, with %d non-voters. Each crash of one adds a share, and an override has its own.\n", nonVoters)
	}
	return err
}
