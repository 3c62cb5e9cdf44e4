package clustercmd

// How a pod of the Helm chart keeps its configuration while an upgrade is stuck at another pod.
//
// A container that restarts reads its own pod's annotation. But Kubernetes creates a deleted pod from
// the newest template, even if that has already stopped a higher pod. So each pod also saves the last
// configuration with which it served on its volume, and uses that instead of being the second to stop.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/base/osutil"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/cli/rollout"
	"limitd/internal/client"
)

const (
	envLastConfig   = "LIMITD_CHART_LAST_CONFIG"   // the file on the pod's volume
	envSharedConfig = "LIMITD_CHART_SHARED_CONFIG" // the file that the pods of charts up to 0.5.0 read
)

// serveOrFallBack runs serve. In the chart, if that fails before the node has answered and a higher pod
// is down too, it starts again with the last configuration. The first pod to fail stays down, which
// stops the upgrade.
func serveOrFallBack(cmd *cobra.Command, serve func() error) error {
	lastFile := os.Getenv(envLastConfig)
	if lastFile == "" {
		return serve()
	}
	given, err := os.ReadFile(cmd.Flag("config").Value.String())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	answered := make(chan bool)
	go func() { answered <- saveOnceServing(ctx, cmd, lastFile, given) }()
	failure := serve()
	cancel()
	if <-answered || failure == nil {
		return failure
	}

	last, err := os.ReadFile(lastFile)
	if errors.Is(err, os.ErrNotExist) {
		lastFile = os.Getenv(envSharedConfig)
		last, err = os.ReadFile(lastFile)
	}
	if err != nil || bytes.Equal(last, given) {
		return failure
	}
	pods := cmp.Or(os.Getenv("LIMITD_PEERS"), os.Getenv("LIMITD_DISCOVER")) // a shard has the latter
	higher := rollout.UpdatedBefore(os.Getenv("POD_NAME"), strings.Split(pods, ","))
	if !slices.ContainsFunc(higher, func(host string) bool { return !podAnswers(cmd.Context(), host) }) {
		return failure
	}
	cmdutil.Warn(cmd, fmt.Sprintf("starting with the previous configuration, because a higher pod is down and the new one failed: %v", failure))
	if err := os.Unsetenv(envLastConfig); err != nil {
		return errors.Join(failure, err)
	}
	args := slices.Concat(os.Args, []string{"--config=" + lastFile})
	return errors.Join(failure, syscall.Exec(os.Args[0], args, os.Environ()))
}

// saveOnceServing saves the configuration when this pod's node answers, and reports whether it answered.
func saveOnceServing(ctx context.Context, cmd *cobra.Command, file string, config []byte) bool {
	for !podAnswers(ctx, os.Getenv("LIMITD_ADDR")) {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(time.Second):
		}
	}
	if err := osutil.WriteAtomic(file, string(config)); err != nil {
		cmdutil.Warn(cmd, "the configuration was not saved for a failed upgrade: "+err.Error())
	}
	return true
}

// podAnswers counts an error reply too, as from a pod that has another password.
func podAnswers(ctx context.Context, host string) bool {
	addrs, err := client.Hosts(host)
	if err != nil || len(addrs) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	c := remote{cmdutil.Remote{Client: client.Client{Addr: addrs[0]}}}
	_, err = c.rows(ctx, memberTimeout, addrs[0], "STATUS")
	_, refused := client.ErrorReply(err)
	return err == nil || refused
}

// checkSharedConfig refuses to change the file that the pods of an earlier chart still read.
func checkSharedConfig() error {
	if os.Getenv(envSharedConfig) == "" || os.Getenv("LIMITD_CHART_INSTALLED_CONFIG_IN_PODS") != "" {
		return nil
	}
	installed, err := os.ReadFile(os.Getenv(envSharedConfig))
	if err != nil {
		return err
	}
	next, err := os.ReadFile(os.Getenv("LIMITD_CHART_NEXT_SHARED_CONFIG"))
	if err != nil {
		return err
	}
	if slices.EqualFunc(bytes.Fields(installed), bytes.Fields(next), bytes.Equal) {
		return nil
	}
	return errors.New("the pods of the installed chart share one configuration file, which this would change for all of them at once. " +
		"Upgrade with previousConfig set to the installed value of config; see previousConfig in CHANGELOG.md")
}
