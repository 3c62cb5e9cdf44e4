package clustercmd

// What the Helm chart needs of its image, which has no shell.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"limitd/fsm"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/cli/rollout"
	"limitd/internal/client"
)

// chartSurveyTimeout leaves the check time to pass with a warning before its Job's deadline.
const chartSurveyTimeout = time.Minute

// These name the file through which the new image tells the running one its highest feature level, as
// one byte. See the chart's check-image.yaml.
const (
	envWriteLevel = "LIMITD_CHART_WRITE_LEVEL"
	envReadLevel  = "LIMITD_CHART_READ_LEVEL"
)

// unreportedLevel is the highest feature level of 0.5.0, the last release that does not write that file.
const unreportedLevel = 6

// afterRefusal covers both commands, because Helm does not tell a hook which one runs it. Helm leaves
// a refused rollback in the status pending-rollback.
const afterRefusal = "Nothing was changed. To skip this check, add --set upgradeCheck.enabled=false to an upgrade, " +
	"or run `helm rollback RELEASE REVISION --no-hooks`.\n" +
	"After a refused rollback, Helm allows no upgrade until you roll back to the revision that `helm history` shows as deployed"

// missingInput matches the text of a configuration's errors, which do not wrap their causes.
var missingInput = regexp.MustCompile("no such file or directory|the variable is not set")

// WithChartCheck makes `serve --check` judge the whole upgrade when the chart runs it. It is not a
// subcommand of its own, because an older image would fail on that and could not be installed.
func WithChartCheck(serve *cobra.Command) *cobra.Command {
	run := serve.RunE
	serve.RunE = func(cmd *cobra.Command, args []string) error {
		check, _ := cmd.Flags().GetBool("check")
		switch {
		case !check:
			return serveOrFallBack(cmd, func() error { return run(cmd, args) })
		case os.Getenv(envWriteLevel) != "":
			return os.WriteFile(os.Getenv(envWriteLevel), []byte{fsm.ReadsEntry}, 0o600)
		case os.Getenv(envReadLevel) != "":
			return checkChartImage(cmd, os.Getenv(envReadLevel))
		case os.Getenv(rollout.EnvName) == "":
			return run(cmd, args)
		}
		plan, err := rollout.FromEnv(os.Getenv)
		if err == nil {
			invalid := run(cmd, args)
			err = checkChartSettings(cmd, plan, invalid)
		}
		if err == nil {
			err = checkChartCluster(cmd, plan)
		}
		if err != nil {
			return fmt.Errorf("%w\n%s", err, afterRefusal)
		}
		return nil
	}
	return serve
}

// checkChartSettings takes the result of the plain `serve --check`.
func checkChartSettings(cmd *cobra.Command, plan rollout.Plan, invalid error) error {
	if plan.PolicyFile != "" {
		if _, _, err := cmdutil.LoadPolicies(cmd, plan.PolicyFile); err != nil {
			return err
		}
	}
	if invalid == nil || len(plan.Installed) > 0 {
		return invalid
	}
	// A first sync may create the Secrets after the check.
	if !missingInput.MatchString(invalid.Error()) {
		return invalid
	}
	cmdutil.Warn(cmd, "the pods will not start until this is resolved: "+invalid.Error())
	return nil
}

// checkChartCluster passes if it reaches no pod, because the upgrade may be the repair.
func checkChartCluster(cmd *cobra.Command, plan rollout.Plan) error {
	if len(plan.Installed) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), chartSurveyTimeout)
	defer cancel()
	if err := checkChartLogin(ctx, plan.Installed); err != nil {
		return fmt.Errorf("a pod is running, but the check cannot ask it: %w\n"+
			"To change the password or tlsSecret, follow docs/kubernetes.md", err)
	}
	members, unasked := chartMembers(ctx, plan.Installed)
	if err := plan.Check(members); err != nil {
		return err
	}
	if err := rollout.CheckImage(fsm.ReadsEntry, members); err != nil {
		return err
	}
	if slices.ContainsFunc(members, func(m rollout.Member) bool { return m.Ready }) {
		if err := checkSharedConfig(); err != nil {
			return err
		}
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "the cluster can take this upgrade")
		return err
	}
	if unasked != nil {
		cmdutil.Warn(cmd, "the quorum and the members were not checked: "+unasked.Error())
	} else {
		cmdutil.Warn(cmd, "the cluster has no quorum, or has not formed yet")
	}
	if plan.Restarts {
		cmdutil.Warn(cmd, "while no pod is ready, Kubernetes updates only the highest one. "+
			"If the upgrade stalls and `kubectl get pods` shows none of them ready, run "+
			"`kubectl delete statefulset "+plan.Name+" --cascade=foreground`, which keeps the volumes, and upgrade again")
	}
	return nil
}

// checkChartImage compares the cluster's feature level with that of another image.
func checkChartImage(cmd *cobra.Command, levelFile string) error {
	reported, err := os.ReadFile(levelFile)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	highest := unreportedLevel
	if len(reported) > 0 {
		highest = int(reported[0])
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), chartSurveyTimeout)
	defer cancel()
	members, err := chartMembers(ctx, strings.Split(os.Getenv("LIMITD_CHART_INSTALLED_PEERS"), ","))
	if err != nil {
		cmdutil.Warn(cmd, "the feature level was not checked: "+err.Error())
	}
	return rollout.CheckImage(highest, members)
}

// checkChartLogin fails if a pod accepts connections but does not give its status, as with another
// password or other TLS settings. The survey would count that pod as down, although it may serve.
func checkChartLogin(ctx context.Context, hosts []string) error {
	addrs, err := client.Hosts(strings.Join(hosts, ","))
	if err != nil {
		return err
	}
	refusals := make([]error, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() {
			if !accepts(ctx, addr) {
				return // it is down, which the survey reports
			}
			c := remote{cmdutil.Remote{Client: client.Client{Addr: addr}}}
			_, err := c.rows(ctx, client.Timeout, addr, "STATUS")
			if err != nil && accepts(ctx, addr) { // a removed node exits soon after each start
				refusals[i] = err
			}
		})
	}
	asking.Wait()
	return cmp.Or(refusals...)
}

func accepts(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	conn, err := client.Dial(ctx, addr, nil)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func chartMembers(ctx context.Context, hosts []string) (members []rollout.Member, err error) {
	c := remote{cmdutil.Remote{Client: client.Client{Addr: strings.Join(hosts, ",")}}}
	nodes, err := survey(ctx, func(ctx context.Context, addr, what string) ([]cmdutil.Object, error) {
		return c.rows(ctx, client.Timeout, addr, what)
	})
	for _, n := range nodes {
		role := n.listed.Text("role")
		if role == "none" {
			continue
		}
		m := rollout.Member{ID: n.listed.Text("id"), Voter: role != "nonvoter" && role != "spare", Ready: n.ready()}
		if n.isItself() {
			m.Level = int(n.own.status.Number("writes_entry"))
		}
		members = append(members, m)
	}
	return members, err
}

// NewIdle returns `limitd idle`.
func NewIdle() *cobra.Command {
	return &cobra.Command{
		Use:    "idle",
		Hidden: true, // only the Helm chart runs it
		Short:  "Do nothing until stopped, to keep a container open for maintenance",
		Args:   cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			<-ctx.Done()
		},
	}
}
