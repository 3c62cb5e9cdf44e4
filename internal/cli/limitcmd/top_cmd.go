package limitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"limitd/internal/cli/cmdutil"
)

// NewTop returns `limitd top`.
func NewTop() *cobra.Command {
	var (
		c        remote
		once     bool
		rows     int
		interval time.Duration
	)
	cmd := &cobra.Command{
		Use:   "top [POLICY]",
		Short: "Show the cluster's rates, policies, top keys and scripts",
		Long: `Show the cluster's rates, nodes, policies, most-denied keys, budgets, commands, busiest keys and scripts.
In a terminal it refreshes until Ctrl-C. Otherwise it prints once.`,
		Example: "  limitd top\n  limitd top login --once --rows 20",
		Args:    cmdutil.WithUsage(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if rows < 1 || rows > 100 || interval < time.Second {
				return errors.New("--rows must be 1 to 100, and --interval at least 1s")
			}
			c.InConflict = true
			read := func() (s topSample, err error) {
				err = c.CallJSON(cmd, &s.Overview, words(args, "RL.OVERVIEW")...)
				s.at = time.Now()
				return s, err
			}
			before, err := read()
			if err != nil {
				return err
			}
			if c.JSON {
				return cmdutil.PrintJSON(cmd.OutOrStdout(), before.Overview)
			}
			terminal, _ := cmd.OutOrStdout().(*os.File)
			once = once || terminal == nil || !isatty.IsTerminal(terminal.Fd())
			for pause := time.Second; ; pause = interval { // the rates of commands need two samples
				select {
				case <-cmd.Context().Done():
					return nil
				case <-time.After(pause):
				}
				now, err := read()
				switch {
				case once && err != nil:
					return err
				case once:
					return c.Print(cmd, nil, formatTop(before, now, rows)+"\n")
				case err != nil:
					err = redraw(terminal, "No answer; retrying.\n"+err.Error())
				default:
					err = redraw(terminal, formatTop(before, now, rows))
					before = now
				}
				if err != nil {
					return err
				}
			}
		},
	}
	c.AddFlags(cmd)
	cmd.Flags().BoolVar(&once, "once", false, "print once, also in a terminal")
	cmd.Flags().IntVar(&rows, "rows", 5, "`NUMBER` of rows in each table")
	cmd.Flags().DurationVar(&interval, "interval", 2*time.Second, "`DURATION` between refreshes")
	return cmd
}

// redraw replaces the screen with as much of text as fits.
func redraw(terminal *os.File, text string) error {
	const home, clearLine, clearBelow, wrapOff, wrapOn = "\x1b[H", "\x1b[K", "\x1b[J", "\x1b[?7l", "\x1b[?7h"
	lines := strings.Split(text, "\n")
	if size, err := unix.IoctlGetWinsize(int(terminal.Fd()), unix.TIOCGWINSZ); err == nil && size.Row > 1 {
		lines = lines[:min(len(lines), int(size.Row)-1)]
	}
	_, err := io.WriteString(terminal, home+wrapOff+strings.Join(lines, clearLine+"\n")+clearBelow+wrapOn+"\n")
	return err
}

func formatTop(before, o topSample, rows int) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	heading := func(row int, text string) {
		if row == 0 {
			fmt.Fprintf(w, "\n%s\n", text)
		}
	}
	fmt.Fprintf(w, "%.1f allowed/s, %.1f denied/s (%s), %.1f scripts and data commands/s. Counts cover the last 5 to 10 minutes.\n", o.Allowed, o.Denied, denialShare(o.Allowed, o.Denied), o.Commands)
	if o.Commands > 0 {
		fmt.Fprintln(w, "limitd cannot know which calls a Redis library denies, so its calls count as neither allowed nor denied.")
	}
	if o.Conflicts != nil {
		fmt.Fprintf(w, "CONFLICT: nodes with another history are running (%s); see `limitd cluster nodes`\n", strings.Join(o.Conflicts, ", "))
	}
	if o.Problem != "" {
		fmt.Fprintf(w, "%s is NOT READY: %s\n", o.Node, o.Problem)
	}
	if l := o.Leader; l != nil {
		fmt.Fprintf(w, "%s became the leader %s ago.\n", l.ID, cmdutil.Readable(l.AgeMS-l.AgeMS%1000))
	}
	for i, n := range o.Nodes {
		if heading(i, "NODE\tROLE\tALLOWED/S\tDENIED/S\tSCRIPTS+DATA/S"); n.Reachable {
			fmt.Fprintf(w, "%s\t%s\t%.1f\t%.1f\t%.1f\n", n.ID, n.Role, n.Allowed, n.Denied, n.Commands)
		} else {
			fmt.Fprintf(w, "%s\tunreachable\t-\t-\t-\n", n.ID)
		}
	}
	for i, p := range o.Policies[:min(rows, len(o.Policies))] {
		var shadow uint64
		for _, r := range p.Rules {
			shadow += r.Shadow
		}
		heading(i, "POLICY\tALLOWED\tDENIED\tSHARE\tSHADOW\tERRORS")
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%d\t%d\n", p.Name, p.Allowed, p.Denied, denialShare(p.Allowed, p.Denied), shadow, p.Errors+p.Invalid)
	}
	for i, k := range o.Keys[:min(rows, len(o.Keys))] {
		heading(i, "DENIED\tPOLICY\tRULE\tMODE\tKEY")
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", k.Denied, cmp.Or(k.Policy, "-"), cmp.Or(k.Rule, "-"), k.Mode, k.Key)
	}
	for i, x := range o.Budgets[:min(rows, len(o.Budgets))] {
		heading(i, "BUDGET\tLIMIT\tLEFT\tHELD")
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\n", x.Budget, x.Limit, x.Remaining, x.Held)
	}
	w.Flush()
	writeTraffic(&b, before, o, rows)
	return strings.TrimSuffix(b.String(), "\n")
}

func denialShare[T uint64 | float64](allowed, denied T) string {
	if denied == 0 {
		return "0%"
	}
	return fmt.Sprintf("%.1f%%", 100*float64(denied)/float64(allowed+denied))
}
