package local

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"

	"limitd/internal/base/osutil"
	"limitd/internal/config"
)

// peerPortOffset is how far a local node's peer port is from its client port.
const peerPortOffset = 1000

// localConfig describes nodes n1, n2, ... on this machine. Their data
// directories are absolute: the start line of a node works from anywhere.
func localConfig(dir string, nodes, port int) (config.Config, error) {
	if nodes < 1 || nodes > 9 {
		return config.Config{}, fmt.Errorf("--nodes %d: a local cluster has 1 to 9 nodes", nodes)
	}
	if port < 1 || port+nodes-1+peerPortOffset > 65535 {
		return config.Config{}, fmt.Errorf("--port %d: client ports and peer ports (+%d) for %d nodes must be from 1 to 65535", port, peerPortOffset, nodes)
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return config.Config{}, fmt.Errorf("--dir %s: %w", dir, err)
	}
	c := config.Default()
	c.Cluster.Name = "local"
	c.Limits.MaxMemory = config.Memory{Percent: max(c.Limits.MaxMemory.Percent/nodes, 1)} // they share one machine
	for i := range nodes {
		id := fmt.Sprintf("n%d", i+1)
		c.Nodes = append(c.Nodes, config.Node{
			ID:   id,
			RESP: loopback(port + i),
			Peer: loopback(port + i + peerPortOffset),
			Data: filepath.Join(abs, id),
		})
	}
	return c, c.Validate()
}

// checkPorts fails if another program has a client or peer port of the nodes.
func checkPorts(c config.Config) error {
	for _, n := range c.Nodes {
		for _, addr := range []string{n.RESP, n.Peer} {
			ln, err := net.Listen("tcp", addr)
			if err != nil {
				return fmt.Errorf("%s cannot listen on %s: %w; stop the program that uses it, such as another `limitd local`, or choose other ports with --port",
					n.ID, addr, osutil.Cause(err))
			}
			ln.Close()
		}
	}
	return nil
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// localFile is the configuration file of a local cluster.
func localFile(c config.Config) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Written by `limitd local`. All keys are in cluster.example.toml.\n\n")
	fmt.Fprintf(&b, "[cluster]\nname = %s\n\n[limits]\nmax_memory = %s\n", tomlString(c.Cluster.Name), tomlString(c.Limits.MaxMemory.String()))
	for _, n := range c.Nodes {
		fmt.Fprintf(&b, "\n[[node]]\nid = %s\nresp = %s\npeer = %s\ndata = %s\n",
			tomlString(n.ID), tomlString(n.RESP), tomlString(n.Peer), tomlString(n.Data))
	}
	return b.String()
}

// tomlString quotes s as a TOML basic string.
func tomlString(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r < 0x20 || r == 0x7f:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// keepLocalFile writes the file, or finds it as it would be written, apart from added
// webhooks. Data of another layout are not run under this one: the addresses are part of
// the cluster's replicated configuration.
func keepLocalFile(file, text string) error {
	have, err := os.ReadFile(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return osutil.WriteAtomic(file, text)
	case err != nil:
		return err
	case string(have) == text:
		return nil
	}
	edited, err := config.Parse(file, have)
	if err != nil && strings.HasPrefix(string(have), text) {
		return err
	}
	want, _ := config.Parse(file, []byte(text))
	want.Webhooks = edited.Webhooks
	if err != nil || !reflect.DeepEqual(edited, want) {
		return fmt.Errorf("%s does not match --nodes and --port, or was edited: "+
			"use the original flags or another --dir, or start its nodes with `limitd serve --config %s --node ID`", file, osutil.ShellQuote(file))
	}
	return nil
}
