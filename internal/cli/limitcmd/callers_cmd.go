package limitcmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
)

// group returns a command that only holds others, and the remote that they share.
func group(use, short, example string) (*cobra.Command, *remote) {
	c := &remote{}
	cmd := &cobra.Command{Use: use, Short: short, Example: example, Args: cobra.NoArgs, RunE: cmdutil.ShowHelp}
	c.AddFlags(cmd)
	return cmd, c
}

// verb adds a subcommand whose first n arguments are words, and the others attributes.
func verb(parent *cobra.Command, use, short string, n int, run func(*cobra.Command, []string) error) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cmdutil.WithUsage(cobra.MatchAll(cobra.MinimumNArgs(n), attributesFrom(n))), RunE: run}
	parent.AddCommand(cmd)
	return cmd
}

// withFlags appends the flags that were set to a call. It takes pairs of a flag and its token.
func withFlags(cmd *cobra.Command, call []any, flagsAndTokens ...string) []any {
	for pair := range slices.Chunk(flagsAndTokens, 2) {
		if f := cmd.Flags().Lookup(pair[0]); f.Changed {
			call = append(call, pair[1], f.Value.String())
		}
	}
	return call
}

func noteFlag(cmd *cobra.Command) {
	cmd.Flags().String("note", "", "`TEXT` for the event: why, or a ticket")
}

// NewCredit returns `limitd credit`.
func NewCredit() *cobra.Command {
	cmd, c := group("credit", "Give a caller units beyond their allowance", `  limitd credit add api quota customer=acme --units 50000 --expires 90d --id invoice-1042
  limitd credit list api quota customer=acme
  limitd credit revoke api quota customer=acme --id invoice-1042`)
	add := verb(cmd, "add POLICY RULE [NAME=VALUE...]", "Grant credits", 2, c.addCredit)
	add.Flags().Int64("units", 0, "`NUMBER` of units")
	add.Flags().String("expires", "", "`DURATION` after which what is left expires, such as 90d, or forever (the default)")
	add.Flags().String("id", "", "`TOKEN`, such as a payment's ID, that makes the command safe to repeat")
	revoke := verb(cmd, "revoke POLICY RULE [NAME=VALUE...]", "Take back what is left of a grant", 2, func(cmd *cobra.Command, args []string) error {
		return c.reportChange(cmd, "revoked", "units revoked: %v\n", "no grant with this ID has units left",
			withFlags(cmd, words(args, "RL.CREDIT", "REVOKE"), "id", "ID", "note", "NOTE"))
	})
	revoke.Flags().String("id", "", "`TOKEN` of the grant")
	noteFlag(add)
	noteFlag(revoke)
	add.MarkFlagRequired("units")
	revoke.MarkFlagRequired("id")
	verb(cmd, "list POLICY RULE [NAME=VALUE...]", "List a caller's grants, in the order in which they are spent", 2, func(cmd *cobra.Command, args []string) error {
		return c.Show(cmd, printListing, words(args, "RL.CREDIT", "LIST")...)
	})
	return cmd
}

func (c *remote) addCredit(cmd *cobra.Command, args []string) error {
	g, granted, err := c.callForMap(cmd, "granted", withFlags(cmd, words(args, "RL.CREDIT", "ADD"), "units", "UNITS", "expires", "TTL", "id", "ID", "note", "NOTE"))
	if err != nil {
		return err
	}
	if why := g.Get("warning"); why != "" {
		cmdutil.Warn(cmd, fmt.Sprint(why))
	}
	text := "granted %v units to %v under ID %v\n"
	if !granted {
		text = "nothing granted: %v units were already granted to %v under ID %v\n"
	}
	return c.Print(cmd, g, fmt.Sprintf(text, g.Get("units"), g.Get("key"), g.Get("id")))
}

// NewHolds returns `limitd holds`.
func NewHolds() *cobra.Command {
	cmd, c := group("holds", "List live holds, and cancel one that has leaked", `  limitd holds list llm requests tenant=acme
  limitd holds cancel llm requests tenant=acme --id "$ID"   # from that list
  limitd holds list reports`)
	// call names a key of RL.RESERVE by one argument, and that of a rule by more.
	call := func(action string, args []string) []any {
		if len(args) == 1 {
			action += "KEY"
		}
		return words(args, "RL.HOLDS", action)
	}
	const target = " KEY | POLICY RULE [NAME=VALUE...]"
	list := verb(cmd, "list"+target, "List the live holds on a key", 1, func(cmd *cobra.Command, args []string) error {
		return c.list(cmd, call("LIST", args))
	})
	cancel := verb(cmd, "cancel"+target, "Cancel a hold of any user", 1, func(cmd *cobra.Command, args []string) error {
		return c.reportChange(cmd, "cancelled", "holds cancelled: %v\n", "the key has no live hold with this ID", withFlags(cmd, call("CANCEL", args), "id", "ID", "note", "NOTE"))
	})
	list.Args = cmdutil.WithUsage(cobra.MatchAll(cobra.MinimumNArgs(1), attributesFrom(2)))
	cancel.Args = list.Args
	cancel.Flags().String("id", "", "`ID` of the hold, from the list")
	cancel.MarkFlagRequired("id")
	noteFlag(cancel)
	return cmd
}

// reportChange is report for a command that replies with how much it has changed. It warns if that is nothing.
func (c *remote) reportChange(cmd *cobra.Command, field, format, nothing string, call []any) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, call...)
	if err != nil {
		return err
	}
	if reply == int64(0) {
		cmdutil.Warn(cmd, nothing)
	}
	return c.Print(cmd, cmdutil.Object{{Name: field, Value: reply}}, fmt.Sprintf(format, reply))
}

// pages calls a command that replies with a cursor and rows, until the cursor is 0.
func (c *remote) pages(cmd *cobra.Command, call []any, each func([]cmdutil.Object) error) error {
	for cursor := any(0); cursor != "0"; {
		reply, err := c.Call(cmd.Context(), client.Timeout, append(slices.Clip(call), cursor)...)
		page, _ := reply.([]any)
		if err != nil {
			return err
		}
		if len(page) != 2 {
			return fmt.Errorf("unexpected reply %v", reply)
		}
		rows, err := cmdutil.Objects(page[1])
		if err = errors.Join(err, each(rows)); err != nil {
			return err
		}
		cursor = page[0]
	}
	return nil
}

// collect returns the rows of all pages.
func (c *remote) collect(cmd *cobra.Command, call ...any) ([]cmdutil.Object, error) {
	all := []cmdutil.Object{}
	err := c.pages(cmd, call, func(rows []cmdutil.Object) error {
		all = append(all, rows...)
		return nil
	})
	return all, err
}

// list prints all pages of a command that takes CURSOR.
func (c *remote) list(cmd *cobra.Command, call []any) error {
	rows, err := c.collect(cmd, append(call, "CURSOR")...)
	switch {
	case err != nil:
		return err
	case c.JSON:
		return cmdutil.PrintJSON(cmd.OutOrStdout(), rows)
	}
	return printListing(cmd.OutOrStdout(), rows)
}

// printListing is PrintTable with expiries and times as people read them.
func printListing(w io.Writer, rows []cmdutil.Object) error {
	for _, row := range rows {
		for i, p := range row {
			switch text, _ := p.Value.(string); {
			case p.Name == "expires_in_ms" && p.Value == int64(-1):
				row[i] = cmdutil.Pair{Name: "expires_in", Value: "never"}
			case p.Name == "expires_in_ms":
				row[i] = cmdutil.Pair{Name: "expires_in", Value: cmdutil.Readable(row.Number(p.Name))}
			case p.Name == "time" || p.Name == "blocked_until" || strings.HasPrefix(p.Name, "period_"):
				row[i].Value = inSeconds(text)
			case p.Value == "":
				row[i].Value = "-"
			}
		}
	}
	return cmdutil.PrintTable(w, rows)
}

// inSeconds drops the fraction from a time in UTC.
func inSeconds(text string) string {
	if whole, _, found := strings.Cut(text, "."); found {
		return whole + "Z"
	}
	if text == "" {
		return "-"
	}
	return text
}
