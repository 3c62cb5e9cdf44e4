package local

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"limitd/internal/config"
)

func TestLocalFileReadsBackAsItWasMeant(t *testing.T) {
	for _, dir := range []string{"plain", `with "quotes" and \ backslash`, "tab\tand\nnewline", "é"} {
		c, err := localConfig(dir, 3, 6381)
		if err != nil {
			t.Fatal(err)
		}
		again, err := config.Parse("cluster.toml", []byte(localFile(c)))
		if err != nil {
			t.Fatalf("%q: %v", dir, err)
		}
		if !reflect.DeepEqual(again, c) {
			t.Errorf("%q:\nwrote %+v\nread  %+v", dir, c, again)
		}
	}
}

func TestLocalFlagsAreChecked(t *testing.T) {
	for _, tc := range []struct {
		nodes, port int
		want        string
	}{
		{0, 6381, "--nodes 0"}, {10, 6381, "--nodes 10"}, {3, 0, "--port 0"}, {3, 64534, "--port 64534"}, {-1, 6381, "--nodes -1"},
	} {
		if _, err := localConfig("d", tc.nodes, tc.port); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%d nodes from port %d: %v", tc.nodes, tc.port, err)
		}
	}
	if _, err := localConfig("d", 3, 64533); err != nil {
		t.Errorf("the last three ports: %v", err)
	}
}

func TestDataOfAnotherLayoutAreNotRun(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.toml")
	if err := keepLocalFile(file, "a"); err != nil {
		t.Fatal(err)
	}
	if err := keepLocalFile(file, "a"); err != nil {
		t.Errorf("the same layout again: %v", err)
	}
	if err := keepLocalFile(file, "b"); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("another layout: %v", err)
	}
	if text, err := os.ReadFile(file); err != nil || string(text) != "a" {
		t.Errorf("the file was changed to %q, %v", text, err)
	}
}

func TestHTTPPorts(t *testing.T) {
	for _, tc := range []struct {
		http  HTTP
		port  int
		third string
	}{
		{HTTP{}, 6381, "127.0.0.1:8383"}, {HTTP{}, 63533, "127.0.0.1:65535"}, {HTTP{}, 63534, ""},
		{HTTP{true, 0}, 6381, ""}, {HTTP{true, 6384}, 6381, "127.0.0.1:6386"},
	} {
		if got, err := tc.http.address(tc.port, 2), tc.http.check(3, tc.port); got != tc.third || err != nil {
			t.Errorf("%+v: %q, %v", tc, got, err)
		}
	}
	for _, port := range []int{-1, 6379, 6383, 7381, 65534} {
		if (HTTP{true, port}).check(3, 6381) == nil {
			t.Errorf("--http-port %d is accepted", port)
		}
	}
}
