package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/internal/service/admin"
)

// NewHealth returns `limitd health`.
func NewHealth() *cobra.Command {
	c := remote{cmdutil.Remote{Client: client.Client{AnyState: true}}}
	var timeout time.Duration
	var sticky bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether a node can get a call admitted",
		Long: `Check whether a node can get a call admitted. This is the check of /readyz, made
through the client address. It charges nothing.

With --sticky, a node that has been ready once passes for as long as it runs. Use that
where a failed check gets the node replaced, as on ECS, so that the survivors of a lost
quorum are kept.

Exit codes: 0 ready, 1 not ready, 2 the node could not be asked.`,
		Example: "  limitd health --addr 127.0.0.1:6381",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if timeout <= 0 {
				return fmt.Errorf("--timeout %v: must be positive", timeout)
			}
			reason, err := c.notReady(cmd.Context(), timeout, sticky)
			switch out := cmd.OutOrStdout(); {
			case err != nil:
			case c.JSON:
				err = cmdutil.PrintJSON(out, map[string]any{"ready": reason == "", "reason": reason})
			case reason == "":
				_, err = fmt.Fprintln(out, "ready")
			default:
				_, err = fmt.Fprintln(out, "not ready:", reason)
			}
			if err == nil && reason != "" {
				return cmdutil.ErrDenied
			}
			return err
		},
	}
	c.AddFlags(cmd)
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Second, "give up after `DURATION`, with exit code 2")
	cmd.Flags().BoolVar(&sticky, "sticky", false, "succeed if the node has been ready since it started")
	return cmd
}

// reopenTime is how long a sticky check tries to reach the node, which reopens its listeners during a recovery.
const reopenTime = 2 * time.Second

// healthInfo returns the sections of INFO that say whether the node is ready.
func (c *remote) healthInfo(ctx context.Context, timeout time.Duration, sticky bool) (any, error) {
	// The last attempt needs time of its own, or its error would be a timeout instead of the cause.
	retryUntil := time.Now().Add(min(reopenTime, timeout/2))
	for {
		info, err := c.Call(ctx, timeout, "INFO", "persistence", "raft")
		if _, replied := client.ErrorReply(err); err == nil || replied {
			return info, err
		}
		if !sticky || ctx.Err() != nil || time.Now().After(retryUntil) {
			return nil, err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// notReady returns why the node is not ready, or "" if it is.
func (c *remote) notReady(ctx context.Context, timeout time.Duration, sticky bool) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	info, err := c.healthInfo(ctx, timeout, sticky)
	if err != nil {
		return "", err
	}
	has := func(field string) bool { return strings.Contains(fmt.Sprint(info), "\n"+field) }
	if !has("raft_role:") {
		return "", errors.New("the server is not a limitd node; check --addr")
	}
	if sticky && has("was_ready:1") {
		return "", nil
	}
	if _, rest, found := strings.Cut(fmt.Sprint(info), "\nnot_ready:"); found {
		reason, _, _ := strings.Cut(rest, "\r")
		return reason, nil
	}
	// Releases before 0.6.0 give no reason.
	status := admin.Status{Loading: has("loading:1"), Ready: has("ready:1"), DiskLow: has("disk_low:1")}
	if reason := status.NotReady(); reason != nil {
		return reason.Error(), nil
	}
	_, err = c.Call(ctx, timeout, "EXISTS", admin.ProbeKey)
	reply, replied := client.ErrorReply(err)
	switch {
	case strings.HasPrefix(reply, "NOPERM"):
		return "", fmt.Errorf("%w; the check reads the key %s", err, admin.ProbeKey)
	case replied:
		return "the leader did not answer: " + reply, nil
	}
	return "", err
}
