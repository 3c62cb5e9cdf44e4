package redisclient

import (
	"bytes"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// The wrappers show in a compiled package by the name of a method that limitd never calls.
// This test imports only the standard library, because go mod tidy reads it for the users of the Go client.
func TestOnlyThisPackageCompilesTheClientsMethods(t *testing.T) {
	list := exec.Command("go", "list", "-buildvcs=false", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}", "limitd/cmd/limitd")
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	var slow []string
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		dir, ours := strings.CutPrefix(path, "limitd/")
		if !ours {
			continue
		}
		_, err := os.ReadDir("../../../" + dir) // so that Go's test cache notices a change
		if err != nil {
			t.Fatal(err)
		}
		compiled, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(compiled, []byte("GeoRadiusByMemberStore")) {
			slow = append(slow, dir)
		}
	}
	if !slices.Equal(slow, []string{"internal/base/redisclient"}) {
		t.Errorf("%q can see redis.Client; only redisclient should", slow)
	}
}
