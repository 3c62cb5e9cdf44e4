package main

// What the Helm chart needs of its image, which has no shell.

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/cli/rollout"
	"limitd/internal/client"
	"limitd/internal/config"
)

// chartSurveyTimeout leaves the check time to pass with a warning before its Job's deadline.
const chartSurveyTimeout = time.Minute

// withChartCheck makes `serve --check` judge the whole upgrade when the chart runs it. It is not a
// subcommand of its own, because an older image would fail on that and could not be installed.
func withChartCheck(serve *cobra.Command) *cobra.Command {
	run := serve.RunE
	serve.RunE = func(cmd *cobra.Command, args []string) error {
		if check, _ := cmd.Flags().GetBool("check"); !check || os.Getenv(rollout.EnvName) == "" {
			return run(cmd, args)
		}
		plan, err := rollout.FromEnv(os.Getenv)
		if err == nil {
			err = checkChartSettings(cmd, plan, run(cmd, args))
		}
		if err == nil {
			err = checkChartCluster(cmd, plan)
		}
		if err != nil {
			return fmt.Errorf("%w\nNothing was changed. To skip this check, add --set upgradeCheck.enabled=false", err)
		}
		return nil
	}
	return serve
}

// checkChartSettings takes the result of the plain `serve --check`.
func checkChartSettings(cmd *cobra.Command, plan rollout.Plan, invalid error) error {
	if plan.PolicyFile != "" {
		if _, _, err := loadPolicies(cmd, plan.PolicyFile); err != nil {
			return err
		}
	}
	if invalid == nil || len(plan.Installed) > 0 {
		return invalid
	}
	// A first sync may create the Secrets after the check.
	file, _ := cmd.Flags().GetString("config")
	if err := config.CheckSyntax(file); err != nil {
		return err
	}
	warn(cmd, "the pods will not start until this is resolved: "+invalid.Error())
	return nil
}

// checkChartCluster passes if it cannot ask the cluster, because the upgrade may be the repair.
func checkChartCluster(cmd *cobra.Command, plan rollout.Plan) error {
	if len(plan.Installed) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), chartSurveyTimeout)
	defer cancel()
	members, unasked := chartMembers(ctx, plan.Installed)
	if err := plan.Check(members); err != nil {
		return err
	}
	if slices.ContainsFunc(members, func(m rollout.Member) bool { return m.Ready }) {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "the cluster can take this upgrade")
		return err
	}
	if unasked != nil {
		warn(cmd, "the quorum and the members were not checked: "+unasked.Error())
	} else {
		warn(cmd, "the cluster has no quorum, or has not formed yet")
	}
	if plan.Restarts {
		warn(cmd, "while no pod is ready, Kubernetes updates only the highest one. If the upgrade stalls for that reason, run "+
			"`kubectl delete statefulset "+plan.Name+" --cascade=foreground`, which keeps the volumes, and upgrade again")
	}
	return nil
}

func chartMembers(ctx context.Context, hosts []string) (members []rollout.Member, err error) {
	c := remote{Client: client.Client{Addr: strings.Join(hosts, ",")}}
	nodes, err := survey(ctx, func(ctx context.Context, addr, what string) ([]object, error) {
		return c.rows(ctx, client.Timeout, addr, what)
	})
	for _, n := range nodes {
		if role := n.listed.text("role"); role != "none" {
			members = append(members, rollout.Member{ID: n.listed.text("id"), Voter: role != "nonvoter", Ready: n.ready()})
		}
	}
	return members, err
}

func newIdle() *cobra.Command {
	return &cobra.Command{
		Use:   "idle",
		Short: "Do nothing until stopped, to keep a container open for maintenance",
		Args:  cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			<-ctx.Done()
		},
	}
}
