//go:build sick

package sick

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
	"limitd/jepsen/lab"
)

// userRate is the number of requests a second that each application gets.
const userRate = 40

// startApps starts Flask and Express, with their users, and lets them warm up.
func startApps(c *cluster) (apps []load) {
	t := c.t
	flask := startFlask(t, c.proxyURL())
	express := startExpress(t, c.proxyURL())
	framework.AwaitHTTP(t, flask+"/greedy", http.StatusTooManyRequests, "")
	framework.AwaitHTTP(t, express+"/greedy", http.StatusTooManyRequests, "")

	// An idle connection would occupy one of gunicorn's workers.
	closing := &http.Transport{DisableKeepAlives: true}
	// Idle connections are closed before Node.js closes them, which would race with a request.
	pooling := &http.Transport{MaxIdleConnsPerHost: 1000, IdleConnTimeout: 3 * time.Second}
	apps = []load{
		startLoad(t, "flask", userRate, users(t, flask, closing)),
		startLoad(t, "express", userRate, users(t, express, pooling)),
	}
	time.Sleep(2 * time.Second)
	return apps
}

func appEnv(redisURL string, more ...string) []string {
	return append(more, "REDIS_URL="+redisURL, "WORK_MS=10")
}

func startFlask(t *testing.T, redisURL string) (url string) {
	python := testenv.Program(t, "python3-limits")
	if exec.Command(python, "-c", "import gunicorn").Run() != nil {
		testenv.Missing(t, "needs gunicorn for python3-limits")
	}
	addr := framework.ReserveAddr(t, 1)
	guide := framework.ReadText(t, "../../docs/failover.md")
	backlog := regexp.MustCompile(`gunicorn --backlog (\d+)`).FindStringSubmatch(guide)[1]
	if !lab.Inside() {
		t.Fatal("the guide's kernel setting would change the machine, and not only the lab")
	}
	framework.MustRun(t, "", "sysctl", regexp.MustCompile(`net\.ipv4\.\w+=\d+`).FindString(guide))
	gunicorn := framework.LaunchProgram(t, python, appEnv(redisURL), "apps", "flask", "-B", "-m", "gunicorn",
		"--backlog", backlog,
		"--bind", addr, "--workers", "4", "--preload", "--graceful-timeout", "1", "--log-level", "warning", "flask_app:app")
	t.Cleanup(gunicorn.Terminate) // SIGKILL would leave its workers running
	return "http://" + addr
}

func startExpress(t *testing.T, redisURL string) (url string) {
	addr := framework.ReserveAddr(t, 1)
	launchTypeScript(t, "express", appEnv(redisURL, "PORT="+framework.PortOf(addr)), "express_app.ts")
	return "http://" + addr
}

func launchTypeScript(t *testing.T, name string, env []string, args ...string) *framework.Process {
	framework.NeedNodeJS(t, "e2e/sick/apps")
	return framework.LaunchProgram(t, testenv.Program(t, "node22"), env, "apps", name, args...)
}

// users makes the requests of a steady user, and of a greedy one who has used up the limit.
func users(t *testing.T, url string, transport *http.Transport) call {
	transport.DialContext = (&net.Dialer{Timeout: userTimeout}).DialContext
	client := &http.Client{Transport: transport}
	t.Cleanup(client.CloseIdleConnections)
	get := func(ctx context.Context, path string) outcome {
		status, body, err := fetch(ctx, client, http.MethodGet, url+path, "")
		switch {
		case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
			return turnedAway
		case err != nil:
			return outcome(err.Error())
		case status == http.StatusOK:
			return outcome(body)
		case status == http.StatusTooManyRequests && path == "/greedy":
			return denied
		}
		return outcome(http.StatusText(status))
	}
	return func(ctx context.Context, n int) outcome {
		if n%8 != 0 {
			return get(ctx, "/steady")
		}
		if result := get(ctx, "/greedy"); result != admitted {
			return result
		}
		return overAdmitted
	}
}

func fetch(ctx context.Context, client *http.Client, method, url, body string) (status int, reply []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	reply, err = io.ReadAll(response.Body)
	return response.StatusCode, reply, err
}

// startIORedis starts 1,000 calls a second on one connection to the proxy.
func startIORedis(c *cluster) load {
	process := launchTypeScript(c.t, "ioredis", nil, "ioredis_load.ts", c.proxyURL())
	process.AwaitLog("started\n")
	return load{"ioredis", sync.OnceValue(func() (all samples) {
		process.Terminate()
		_, report, _ := strings.Cut(process.Out.String(), "started\n")
		for line := range strings.Lines(report) {
			var sent, took int64
			var code string
			if _, err := fmt.Sscan(line, &sent, &took, &code); err != nil {
				c.t.Errorf("ioredis printed %q", line)
				continue
			}
			all = append(all, sample{time.UnixMicro(sent), time.Duration(took) * time.Microsecond, outcomeOfCode(code)})
		}
		return all
	})}
}
