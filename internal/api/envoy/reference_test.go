//go:build reference

package envoy

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"limitd/internal/testutil/launch"
	"limitd/proc"
)

var reference = flag.String("reference", "", "the `PROGRAM` of envoyproxy/ratelimit")

func startReference(t *testing.T) *grpc.ClientConn {
	dir := t.TempDir()
	must(t, os.CopyFS(filepath.Join(dir, "limits", "config"), os.DirFS("testdata")))
	addrs, err := proc.FreeAddrs(3)
	must(t, err)
	port := func(i int) string { return addrs[i][strings.LastIndexByte(addrs[i], ':')+1:] }
	p, err := proc.Start("the reference", filepath.Join(dir, "log"), []string{
		"GRPC_HOST=127.0.0.1", "GRPC_PORT=" + port(0), "HOST=127.0.0.1", "PORT=" + port(2), "DEBUG_HOST=127.0.0.1", "DEBUG_PORT=" + port(1),
		"REDIS_SOCKET_TYPE=tcp", "REDIS_URL=" + launch.Redis(t, "redis-server"), "USE_STATSD=false",
		"RUNTIME_ROOT=" + dir, "RUNTIME_SUBDIRECTORY=limits", "RUNTIME_WATCH_ROOT=false",
	}, *reference)
	must(t, err)
	t.Cleanup(func() { p.Kill() })
	launch.AwaitPort(t, p, addrs[0])
	return dial(t, addrs[0])
}

// The reference uses the wall clock, so this must not run across midnight UTC.
func TestReference(t *testing.T) {
	if *reference == "" {
		t.Fatal("name the program with -reference, as .ci/suites envoy does")
	}
	theirs := startReference(t)
	for _, step := range script {
		if got, want := ask(t, theirs, imported, step[0]), cmp.Or(step[2], step[1]); got != want {
			t.Errorf("%.80s: got %s, want %s", step[0], got, want)
		}
	}

	theirs = startReference(t)
	_, _, ours := start(t)
	rng := rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	counts := map[string]int{}
	for range 5000 {
		var entries []string
		for range 1 + rng.IntN(5)/2 {
			entries = append(entries, pick("a", "a", "a", "b", "b", "descriptor", "odd key.net", "user")+"="+
				pick("", "1", "20", "27", "default", "x", "x", "xy", "xyz", "y1", "y2", "X", "banned", "10.0.0.0/8", "10.0.0.1", `@[q]?\`, `@qq\`))
		}
		domain, text := imported, strings.Join(entries, ",")
		if rng.IntN(100) == 0 {
			domain = "unknown"
		}
		got, want := ask(t, ours, domain, text), ask(t, theirs, domain, text)
		if got != want {
			t.Fatalf("%s %s: got %s, want %s", domain, text, got, want)
		}
		code, _, limited := strings.Cut(got, " ")
		if !limited {
			code += " without a limit"
		}
		counts[code]++
	}
	t.Log("equal answers:", counts)
}
