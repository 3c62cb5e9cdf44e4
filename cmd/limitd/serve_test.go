package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLabFlagsAreHidden(t *testing.T) {
	c := newServe()
	if help := c.UsageString(); strings.Contains(help, "--trace") || strings.Contains(help, "--snapshot-") {
		t.Errorf("the help shows flags of the lab:\n%s", help)
	}
}

func TestWrongJoinFlagsAreRefusedBeforeAnythingIsWritten(t *testing.T) {
	file := threeNodesFile(t, t.TempDir(), 6381)
	for _, c := range []struct{ args, want string }{
		{"--non-voter", "--non-voter requires --join"},
		{"--config " + file + " --node n1 --non-voter", "--non-voter requires --join"},
		{"--join=", `--join: "" is not host:port`},
		{"--join 6381", `--join: "6381" is not host:port`},
		{"--join 127.0.0.1", "--join 127.0.0.1:6380: that is this node's own address"},
		{"--join 127.0.0.1:0", `--join: "127.0.0.1:0" needs a port from 1 to 65535`},
		{"--join 127.0.0.1:6380", "--join 127.0.0.1:6380: that is this node's own address"},
		{"--join 127.0.0.1:7380", "--join 127.0.0.1:7380: that is this node's own address"},
		{"--config " + file + " --node n3 --join 127.0.0.1:6383", "that is this node's own address"},
		{"--config " + file + " --node n3 --join 127.0.0.1:7381", "that is the peer address of n1: give its client address, 127.0.0.1:6381"},
		{"--config " + file + " --node n4 --join 127.0.0.1:6381", "--node n4 is not in " + file},
	} {
		dir := filepath.Join(t.TempDir(), "data")
		var out bytes.Buffer
		args := append([]string{"serve", "--data-dir", dir}, strings.Fields(c.args)...)
		if code := run(context.Background(), args, &out, &out); code != exitError || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: code %d, want %q\n%s", c.args, code, c.want, &out)
		}
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("%s: the data directory was made", c.args)
		}
	}
}

func TestServeWarnsOfAnEmptyFile(t *testing.T) {
	for text, empty := range map[string]bool{"": true, "\n# nothing\n": true, "log.level = 'info'": false} {
		dir := t.TempDir()
		file := filepath.Join(dir, "cluster.toml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		code := run(t.Context(), []string{"serve", "--check", "--node", "n1", "--config", file, "--data-dir", dir}, &out, &out)
		if code != exitOK || strings.Contains(out.String(), file+" is empty") != empty {
			t.Errorf("%q: exit code %d, and %q", text, code, &out)
		}
	}
}
