//go:build libraries

package libraries

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// launchRedis starts a redis-server and returns its address.
func launchRedis(t *testing.T, args ...string) string {
	return launchServer(t, "redis-server", args...)
}

func launchServer(t *testing.T, program string, args ...string) string {
	at := framework.Addr(framework.ReservePorts(t, 1)[0])
	args = append([]string{"--bind", "127.0.0.1", "--port", framework.PortOf(at), "--save", "", "--dir", t.TempDir()}, args...)
	framework.LaunchProgram(t, testenv.Program(t, program), nil, t.TempDir(), "redis", args...)
	r := framework.Dial(t, at)
	framework.Eventually(t, time.Minute, program, func() bool {
		err := r.Ping(t.Context()).Err()
		return err == nil || redis.HasErrorPrefix(err, "NOAUTH")
	})
	return at
}

var maven struct {
	sync.Mutex
	built map[string]bool
}

// javaProgram builds a Maven project once, and returns the command that runs one of its classes.
func javaProgram(t *testing.T, dir, class string) []string {
	t.Helper()
	maven.Lock()
	defer maven.Unlock()
	dir, _ = filepath.Abs(dir)
	if !maven.built[dir] {
		if out, err := exec.Command(testenv.Program(t, "mvn"), "-B", "-q", "-f", dir+"/pom.xml").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if maven.built == nil {
			maven.built = map[string]bool{}
		}
		maven.built[dir] = true
	}
	return []string{testenv.Program(t, "java"), "-XX:TieredStopAtLevel=1", "-cp", dir + "/target/classes:" + dir + "/target/dependency/*", class}
}

// lineDriver is a program in libraries/, whose README has the protocol.
type lineDriver struct {
	t     *testing.T
	names []string
	in    io.Writer
	out   *bufio.Scanner
	log   framework.Output
}

func startLineDriver(t *testing.T, argv ...string) *lineDriver {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	d, cmd := &lineDriver{t: t}, exec.CommandContext(ctx, argv[0], argv[1:]...)
	d.in, _ = cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	d.out, cmd.Stderr = bufio.NewScanner(out), &d.log
	t.Cleanup(func() { cancel(); cmd.Wait() })
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	d.names = strings.Fields(d.line())
	return d
}

func (d *lineDriver) line() string {
	if !d.out.Scan() {
		d.t.Fatalf("the driver of %q ended:\n%s", d.names, d.log.String())
	}
	return d.out.Text()
}

func (d *lineDriver) ask(name, operation, key string) string {
	fmt.Fprintln(d.in, name, operation, key)
	return d.line()
}

func nodeWithLibraries(t *testing.T) string {
	if _, err := os.Stat("node/node_modules"); err != nil {
		testenv.Missing(t, "needs npm ci --prefix e2e/libraries/node")
	}
	return testenv.Program(t, "node")
}

// upstashOnRedis serves /pipeline, and /multi-exec without isolation, from a real Redis, which does not know Upstash's shebang flag.
func upstashOnRedis(t *testing.T) string {
	reference := framework.Dial(t, launchRedis(t))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var commands [][]any
		if err := json.NewDecoder(r.Body).Decode(&commands); err != nil {
			t.Error(err)
		}
		var replies []map[string]any
		for _, args := range commands {
			if args[0] == "eval" {
				args[1] = strings.Replace(args[1].(string), " flags=allow-key-locking", "", 1)
			}
			if result, err := reference.Do(r.Context(), args...).Result(); err != nil && err != redis.Nil {
				replies = append(replies, map[string]any{"error": err.Error()})
			} else {
				replies = append(replies, map[string]any{"result": result})
			}
		}
		json.NewEncoder(w).Encode(replies)
	}))
	t.Cleanup(server.Close)
	return server.URL
}
