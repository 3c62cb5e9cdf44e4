package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// Envoy may be a third party's copy, so its rows run in a second process of this program, whose
// network namespace has only loopback. That process finds its job in this variable.
const isolatedEnv = "LIMITD_BENCH_ISOLATED"

// isolatedJob is a row, and what it needs from the first process. Programs cannot be built without a network.
type isolatedJob struct {
	Row               envoyRow
	Dir               string
	Limitd, Ratelimit string // programs
	Rounds            int
	Scale             float64
}

// isolatedResult is what the second process prints.
type isolatedResult struct {
	Samples [][]float64
	Notes   []string
	Details []detail
	Remark  string
}

// isolation are the arguments of unshare, before a command. The first process of a PID namespace
// takes all others with it.
var isolation = []string{"--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c", `ip link set lo up && "$@"`, "sh"}

// canIsolate returns a missing error unless Envoy can run in its own namespaces.
func canIsolate(ctx context.Context) error {
	for _, need := range [][2]string{
		{"envoy", "see docs/envoy.md"},
		{"unshare", "apt-get install util-linux"},
		{"setpriv", "apt-get install util-linux"},
		{"ip", "apt-get install iproute2"},
	} {
		if err := installed(need[0], need[1]); err != nil {
			return err
		}
	}
	out, err := exec.CommandContext(ctx, "unshare", append(isolation, "true")...).CombinedOutput()
	if err != nil {
		return missing(fmt.Sprintf("Envoy's rows need root and namespaces: %s (%v)", bytes.TrimSpace(out), err))
	}
	return nil
}

// onlyLoopback fails if this process has any other network interface that is up.
func onlyLoopback() error {
	interfaces, err := net.Interfaces()
	if err != nil {
		return err
	}
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0 {
			return fmt.Errorf("refusing to run Envoy beside the network interface %s; unset %s", i.Name, isolatedEnv)
		}
	}
	return nil
}

// run measures the job in a second process, and adds its figures to res.
func (job isolatedJob) run(ctx context.Context, res *result) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	encoded, err := json.Marshal(job)
	if err != nil {
		return err
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "unshare", append(isolation, self)...)
	cmd.Env = append(os.Environ(), isolatedEnv+"="+string(encoded))
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("in its own network: %w: %s", err, strings.TrimSpace(stderr.String()))
	}
	var measured isolatedResult
	if err := json.Unmarshal(out, &measured); err != nil {
		return fmt.Errorf("in its own network, the row printed %q: %w", out, err)
	}
	res.samples = measured.Samples
	res.notes = measured.Notes
	res.details = measured.Details
	res.remark = measured.Remark
	return nil
}

// runIsolated is the second process.
func runIsolated(ctx context.Context, encoded string) error {
	var job isolatedJob
	if err := json.Unmarshal([]byte(encoded), &job); err != nil {
		return fmt.Errorf("%s: %w", isolatedEnv, err)
	}
	var res result
	if err := job.measure(ctx, &res); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(isolatedResult{res.samples, res.notes, res.details, res.remark})
}
