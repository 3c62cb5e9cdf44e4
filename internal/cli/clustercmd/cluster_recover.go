package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"limitd/internal/cli/cmdutil"
)

func newClusterRecover(c *remote) *cobra.Command {
	var lost []string
	var yes bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover from a lost quorum, on a survivor that keeps running",
		Long: `Recover a cluster that has lost most of its voters for good. The running member with
the newest data becomes the only voter. The others move their data aside and join it,
as do the nodes that wait with --discover or --peers.

Without --yes, the command changes nothing. It names the nodes that you must destroy
first, and prints the command to run afterwards. Nodes that are only cut off would go
on as a second cluster.

It refuses if any node has known a leader within 30s. For a survivor that cannot run,
see "limitd recover --help".`,
		Example: `  limitd cluster recover --addr limitd.internal
  limitd cluster recover --addr limitd.internal --lost n1,n2 --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if timeout <= 0 {
				return fmt.Errorf("--timeout %v: must be positive", timeout)
			}
			if yes && len(lost) == 0 {
				return errors.New("--yes needs --lost: run the command without --yes to see the missing nodes")
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			command := []any{"RL.CLUSTER", "RECOVER"}
			if yes {
				command = append(command, "LOST", strings.Join(lost, ","))
			}
			// If any address leads to a node with a leader, that one is asked, and refuses.
			reply, err := c.Call(ctx, timeout, command...)
			if err != nil {
				return err
			}
			var plan cmdutil.Object
			plan, err = cmdutil.Pairs(reply)
			if err == nil && yes {
				err = c.awaitRecovery(ctx, plan)
			}
			switch out := cmd.OutOrStdout(); {
			case err != nil:
			case c.JSON:
				err = cmdutil.PrintJSON(out, append(plan, cmdutil.Pair{Name: "recovered", Value: yes}))
			case yes:
				_, err = fmt.Fprintf(out, "the cluster serves again, with the data of %s; `limitd cluster nodes` shows the nodes that join it\n", plan.Text("survivor"))
			default:
				explainRecovery(out, plan, cmd.Flags())
			}
			return err
		},
	}
	cmd.Flags().StringSliceVar(&lost, "lost", nil, "`IDS` and addresses of the missing nodes, which you have destroyed, separated by commas")
	cmd.Flags().BoolVar(&yes, "yes", false, "recover, instead of only explaining")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "stop waiting after `DURATION`, with exit code 2")
	return cmd
}

// awaitRecovery waits until some node serves the new generation.
func (c *remote) awaitRecovery(ctx context.Context, plan cmdutil.Object) error {
	for {
		status, err := c.rows(ctx, memberTimeout, "", "STATUS")
		if err == nil && status[0].Number("generation") == plan.Number("generation") && status[0].Number("ready") == 1 {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the recovery has begun, but no node at --addr serves yet: keep %s running, and read its log", plan.Text("survivor"))
		case <-time.After(250 * time.Millisecond):
		}
	}
}

func explainRecovery(out io.Writer, plan cmdutil.Object, flags *pflag.FlagSet) {
	fmt.Fprintf(out, "%s has the newest data of the running nodes, and would become the only voter.\n", plan.Text("survivor"))
	if ids := plan.Text("rejoining"); ids != "" {
		fmt.Fprintf(out, "These nodes would move their data aside and join it: %s\n", ids)
	}
	fmt.Fprintf(out, "\nMissing nodes: %s\n", plan.Text("lost"))
	if ids := plan.Text("emptied"); ids != "" {
		fmt.Fprintf(out, "Of those, these run again without their data, and can stay: %s\n", ids)
	}
	fmt.Fprintf(out, `
The missing voters (%s) may have gone on serving, and a recovery forgets those calls.
Nothing was changed. If they can return with their disks, start them instead.

Otherwise destroy every node that does not answer, including replacements that have
started since. If they are only cut off, they would go on as a second cluster, and
both would admit the full limits. Then run:

  limitd cluster recover%s --lost %s --yes
`, plan.Text("lost_voters"), connectionFlags(flags), plan.Text("lost"))
}

var (
	plainWord   = regexp.MustCompile(`^[\w./:,@=-]+$`)
	urlPassword = regexp.MustCompile(`(://[^:/@,]*:)[^/]*@`)
)

// connectionFlags repeats the given flags for a shell, with the word PASSWORD in place of one.
func connectionFlags(flags *pflag.FlagSet) (text string) {
	flags.Visit(func(f *pflag.Flag) {
		value := urlPassword.ReplaceAllString(f.Value.String(), "${1}PASSWORD@")
		switch {
		case f.Name == "lost", f.Name == "yes":
			return
		case f.Name == "password":
			value = "PASSWORD"
		case !plainWord.MatchString(value):
			value = "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
		}
		text += " --" + f.Name + "=" + value
	})
	return text
}
