package limitcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/limiter"
)

// followWait is how long one request of --follow blocks at the node.
const followWait = 10 * time.Second

// NewEvents returns `limitd events`.
func NewEvents() *cobra.Command {
	c := &remote{}
	var after int64
	var follow bool
	cmd := &cobra.Command{
		Use: "events [POLICY] [NAME=VALUE...]", Short: "Print bans, credits, blocks, quota warnings and other events",
		Long: "Print events, oldest first. With --json each is one line.",
		Example: `  limitd events --since 1h
  limitd events api customer=acme
  limitd events --follow --json --after 1042`,
		Args: cmdutil.WithUsage(attributesFrom(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			call := []any{"RL.EVENTS"}
			if len(args) > 0 && !strings.Contains(args[0], "=") {
				call = append(call, "POLICY")
			}
			return c.printEvents(cmd, append(words(args, call...), "COUNT", limiter.MaxEventPage), after, follow)
		},
	}
	c.AddFlags(cmd)
	cmd.Flags().String("since", "", "`DURATION` for which to look back, such as 1h (default: all that are retained)")
	cmd.Flags().Int64Var(&after, "after", 0, "continue after the event with this `ID`")
	cmd.Flags().BoolVar(&follow, "follow", false, "keep waiting for new events, also through failovers")
	return cmd
}

func (c *remote) printEvents(cmd *cobra.Command, call []any, after int64, follow bool) error {
	for options, answered := withFlags(cmd, nil, "since", "SINCE"), false; ; {
		page, err := c.eventPage(cmd.Context(), slices.Concat(call, options, []any{"AFTER", after}))
		if reply, _ := client.ErrorReply(err); err != nil {
			if !follow || !answered || cmd.Context().Err() != nil || slices.Contains([]string{"ERR", "NOPERM", "NOAUTH", "WRONGPASS"}, strings.Split(reply, " ")[0]) {
				return err
			}
			cmdutil.Warn(cmd, err.Error()+"; trying again")
			time.Sleep(time.Second)
			continue
		}
		if missed, _ := page.Get("missed").([]any); len(missed) > 0 {
			cmdutil.Warn(cmd, fmt.Sprintf("some events after %d are no longer retained, of the classes %v", after, missed))
		}
		events, err := cmdutil.Objects(page.Get("events"))
		for _, e := range events {
			err = errors.Join(err, c.printEvent(cmd.OutOrStdout(), e))
		}
		more := page.Number("more") == 1
		if err != nil || !more && !follow {
			return err
		}
		after = page.Number("next")
		answered = true
		options = nil
		if !more {
			options = []any{"WAIT", followWait.String()}
		}
	}
}

func (c *remote) eventPage(ctx context.Context, call []any) (cmdutil.Object, error) {
	reply, err := c.Call(ctx, followWait+client.Timeout, call...)
	if err != nil {
		return nil, err
	}
	return cmdutil.Pairs(reply)
}

func (c *remote) printEvent(w io.Writer, e cmdutil.Object) error {
	if c.JSON {
		return json.NewEncoder(w).Encode(e)
	}
	line := fmt.Sprintf("%v %s %v", e.Get("id"), inSeconds(fmt.Sprint(e.Get("time"))), e.Get("type"))
	for _, part := range [][2]string{{"policy", " %s"}, {"rule", " %s"}, {"key", " %s"}, {"detail", ": %s"}, {"user", "; by %s"}, {"note", ": %q"}} {
		if text := e.Get(part[0]); text != "" {
			line += fmt.Sprintf(part[1], text)
		}
	}
	_, err := fmt.Fprintln(w, line)
	return err
}
