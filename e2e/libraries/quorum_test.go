//go:build libraries

package libraries

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// failOpen lists the libraries that admit a request when their store fails. Flask-Limiter's driver sets swallow_errors.
var failOpen = []string{"rack-attack", "Flask-Limiter", "fastapi-redis-sdk"}

// Without a quorum, the same libraries admit requests as with a dead Redis. None hangs, and all limit again afterwards.
func TestLibrariesWithoutAQuorum(t *testing.T) {
	withoutAQuorum(t, func(t *testing.T, store string, o outage) {
		client := framework.Dial(t, o.addrs[0])
		framework.Eventually(t, time.Minute, "the feature level", func() bool { return client.SAdd(t.Context(), "ready", 1).Err() == nil })
		drivers := startOutageDrivers(t, o.addrs[0])
		awaitLimiting(t, drivers, "before:")
		o.begin()
		for _, d := range drivers {
			for _, name := range d.Names() {
				began := time.Now()
				answer := d.Ask(name, "hit", "during:"+name)
				took := time.Since(began)
				t.Logf("%s in %v: %.90s", name, took.Round(time.Millisecond), answer)
				library, _, _ := strings.Cut(name, ",")
				if want := slices.Contains(failOpen, library); strings.HasPrefix(answer, "allow") != want {
					t.Errorf("%s: got %s, want admitted=%v", name, answer, want)
				}
				if store == "limitd" && name != "Redisson" { // Redisson retries for 5 s on either store
					framework.CheckLatency(t, name, time.Second, took, began)
				}
			}
		}
		o.end()
		awaitLimiting(t, drivers, "after:")
	})
}

// withoutAQuorum runs a test on a cluster that loses two of its three nodes, and on redis-server as the control.
func withoutAQuorum(t *testing.T, test func(t *testing.T, store string, o outage)) {
	t.Run("redis", func(t *testing.T) {
		t.Parallel()
		test(t, "redis", redisOutage(t, ""))
	})
	t.Run("limitd", func(t *testing.T) {
		t.Parallel()
		test(t, "limitd", clusterOutage(t, "", "survivor"))
	})
}

// startOutageDrivers starts the libraries, and rack-attack with its line from docs/migrate.md.
func startOutageDrivers(t *testing.T, addr string) []libraryDriver {
	port := framework.PortOf(addr)
	rackAttack := regexp.MustCompile("\\| rack-attack \\| `(.*)`").FindStringSubmatch(framework.ReadText(t, "../../docs/migrate.md"))[1]
	rackAttack = strings.Replace(rackAttack, "default:PASSWORD@127.0.0.1:6380", addr, 1)
	drivers := []libraryDriver{startTraefikDriver(t, addr)}
	for _, argv := range [][]string{
		{testenv.Program(t, "ruby"), "rack_attack.rb", port, rackAttack},
		{buildGoDriver(t), port},
		{testenv.Program(t, "python3-limits"), "python_limits.py", port},
		{testenv.Program(t, "python3-limits"), "python_flask.py", port},
		{testenv.Program(t, "python3-frameworks"), "python_dramatiq.py", port},
		{testenv.Program(t, "python3-frameworks"), "python_django.py", port},
		{testenv.Program(t, "python3-frameworks"), "python_fastapi.py", port},
		append(framework.JavaProgram(t, "../jvm/drivers", "Libraries"), port+"?timeout=3s"),
		{nodeWithLibraries(t), "node/libraries.mjs", port, "2000"},
	} {
		drivers = append(drivers, framework.StartDriver(t, argv...))
	}
	return drivers
}

// awaitLimiting waits until each library has admitted a request, and then denied one.
func awaitLimiting(t *testing.T, drivers []libraryDriver, prefix string) {
	for _, d := range drivers {
		for _, name := range d.Names() {
			for _, want := range []string{"allow", "deny"} {
				framework.Eventually(t, time.Minute, prefix+name+" says "+want, func() bool {
					return strings.HasPrefix(d.Ask(name, "hit", prefix+name), want)
				})
			}
		}
	}
}
