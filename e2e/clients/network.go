package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"limitd/proc/nodes"
)

// builtEnv tells the process in the network namespace where its parent has built the programs.
const builtEnv = "LIMITD_CLIENTS_BUILT"

// runIsolated runs this program again, in a new network namespace.
func runIsolated(ctx context.Context, dir string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), builtEnv+"="+dir)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("cannot make a network namespace; run as root, or pass -path direct: %w", err)
	}
	return cmd.Wait()
}

// setUpNetwork prepares the new namespace. It refuses to change the network of its parent.
func setUpNetwork(ctx context.Context) error {
	own, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return err
	}
	parent, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", os.Getppid()))
	if err != nil {
		return err
	}
	if own == parent {
		return fmt.Errorf("not in a network namespace of its own: unset %s", builtEnv)
	}
	if out, err := exec.CommandContext(ctx, "ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		return fmt.Errorf("ip link set lo up: %w: %s", err, out)
	}
	return nft(ctx, `table ip clients {
		chain mark_by_group { type filter hook output priority 0; ct state new ct mark set meta skgid map { 1 : 1, 2 : 2, 3 : 3 }; }
		chain cut { type filter hook input priority 0; }
	}`)
}

// inGroups writes a script that runs node nK in group K. All nodes have the same IP address, so
// only the group tells which of them has opened a connection.
func inGroups(dir, limitd string) (script string, err error) {
	script = filepath.Join(dir, "bin", "limitd-in-group")
	text := fmt.Sprintf(`#!/bin/sh
for node; do :; done # the last argument
exec setpriv --regid "${node#n}" --clear-groups --pdeathsig keep '%s' "$@"
`, limitd)
	return script, os.WriteFile(script, []byte(text), 0o700)
}

// cutOff drops all packets of the connections that n opens, and of those to the given addresses.
func (c cluster) cutOff(ctx context.Context, n *nodes.Node, addrs ...string) error {
	rules := fmt.Sprintf("add rule ip clients cut ct mark %d drop\n", slices.Index(c.Nodes, n)+1)
	for _, addr := range addrs {
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			return err
		}
		rules += fmt.Sprintf("add rule ip clients cut tcp dport %[1]s drop\nadd rule ip clients cut tcp sport %[1]s drop\n", port)
	}
	return nft(ctx, rules)
}

// reconnect ends all cuts.
func reconnect(ctx context.Context) error { return nft(ctx, "flush chain ip clients cut") }

func nft(ctx context.Context, script string) error {
	cmd := exec.CommandContext(ctx, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, out)
	}
	return nil
}
