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
on as a second cluster. It also compares the survivor's data with the newest backup of
--backup-to, and advises a restore if that is newer.

It refuses if any node has known a leader within 30s. For a survivor that cannot run,
see "limitd recover --help".`,
		Example: `  limitd cluster recover --addr limitd.internal
  limitd cluster recover --addr limitd.internal --lost n1,n2 --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if timeout <= 0 {
				return fmt.Errorf("--timeout %v: must be positive", timeout)
			}
			lost = words(lost)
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
			var advice string
			if err == nil && yes {
				advice = c.repairAdvice(cmd.Context())
			}
			switch out := cmd.OutOrStdout(); {
			case err != nil:
			case c.JSON:
				err = cmdutil.PrintJSON(out, append(plan, cmdutil.Pair{Name: "recovered", Value: yes}))
			case yes:
				outcome := "the cluster serves again"
				if advice != "" {
					outcome = "the cluster has a leader again"
				}
				_, err = fmt.Fprintf(out, "%s, with the data of %s; `limitd cluster nodes` shows the nodes that join it\n", outcome, plan.Text("survivor"))
			default:
				explainRecovery(out, plan, cmd.Flags())
			}
			fmt.Fprint(cmd.ErrOrStderr(), advice)
			return err
		},
	}
	cmd.Flags().StringSliceVar(&lost, "lost", nil, "`IDS` and addresses of the missing nodes, which you have destroyed, separated by commas")
	cmd.Flags().BoolVar(&yes, "yes", false, "recover, instead of only explaining")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "stop waiting after `DURATION`, with exit code 2")
	return cmd
}

// words returns the items of a list without the spaces in and around them, as in --lost 'n1, n2'.
func words(list []string) []string { return strings.Fields(strings.Join(list, " ")) }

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
	printPlaces(out, plan.Text("survivor"), plan.Text("survivor_address"), plan.Text("survivor_zone"))
	if ids := plan.Text("rejoining"); ids != "" {
		fmt.Fprintf(out, "These nodes would move their data aside and join it: %s\n", ids)
	}
	fmt.Fprintf(out, "\nAge of its data: %s\n%s\n", ageText(plan, "survivor_age_ms"), backupAdvice(plan))
	fmt.Fprintf(out, "\nMissing nodes: %s\n", plan.Text("lost"))
	printPlaces(out, plan.Text("lost"), plan.Text("lost_addresses"), plan.Text("lost_zones"))
	if ids := plan.Text("emptied"); ids != "" {
		fmt.Fprintf(out, "Of those, these run again without their data, and can stay: %s\n", ids)
	}
	fmt.Fprintf(out, `
The missing voters (%s) may have gone on serving, and a recovery forgets those calls.
Nothing was changed. If they can return with their disks, start them instead.

Otherwise destroy every node that does not answer, including replacements that have
started since. If they are only cut off, they would go on as a second cluster, and
both would admit the full limits. `, plan.Text("lost_voters"))
	if plan.Text("newest") == "backup" {
		fmt.Fprintf(out, `Then restore the backup: save the survivor's state
with "limitd snapshot save --output FILE", stop all nodes, start empty ones, and run
this with their address:

  limitd cluster init%s --from %s

To recover instead, and forget the calls that only the backup has, run:`, connectionFlags(flags), plan.Text("backup_to"))
	} else {
		fmt.Fprint(out, "Then run:")
	}
	fmt.Fprintf(out, "\n\n  limitd cluster recover%s --lost %s --yes\n", connectionFlags(flags), plan.Text("lost"))
}

// printPlaces prints a line for each node of three parallel lists. An older node sends only the first.
func printPlaces(out io.Writer, idList, addrList, zoneList string) {
	ids, addrs, zones := strings.Split(idList, ","), strings.Split(addrList, ","), strings.Split(zoneList, ",")
	if addrList == "" || len(addrs) != len(ids) {
		return
	}
	for i, id := range ids {
		place := "at " + addrs[i]
		if id == addrs[i] {
			place = "is the address of no known member"
		}
		if len(zones) == len(ids) && zones[i] != "" {
			place += " in zone " + zones[i]
		}
		fmt.Fprintf(out, "  %s %s\n", id, place)
	}
}

func ageText(plan cmdutil.Object, field string) string {
	ms, ok := plan.Get(field).(int64)
	if !ok || ms < 0 {
		return "unknown"
	}
	return "at most " + (time.Duration(ms/1000+1) * time.Second).String()
}

func backupAdvice(plan cmdutil.Object) string {
	age := "Age of the newest backup: " + ageText(plan, "backup_age_ms")
	var why string
	switch {
	case plan.Text("newest") == "backup":
		return age + "\nThe backup is newer than the survivor's data. Restore it instead of recovering."
	case plan.Text("newest") == "survivor":
		return age + "\nThe survivor has all that the backup has, so a recovery loses least."
	case plan.Get("newest") == nil:
		why = "the node's release does not look for backups"
	case plan.Text("backup_to") == "":
		why = "the node has no --backup-to"
	case plan.Text("backup_error") != "":
		why = "the bucket cannot be read: " + plan.Text("backup_error")
	default:
		why = plan.Text("backup_to") + " has none of this cluster"
	}
	return age + ", because " + why + "\nA backup may be newer if the survivor was cut off. Check yours before you recover."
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
