//go:build libraries

package libraries

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/launch"
	"limitd/internal/testutil/testenv"
)

// forEachDriver runs a subtest for each driver, and gives it a Redis and a function that starts the driver on a store.
func forEachDriver(t *testing.T, test func(t *testing.T, source string, start func(store string) libraryDriver)) {
	goDriver := filepath.Join(t.TempDir(), "driver")
	framework.MustRun(t, "go", "go", "build", "-o", goDriver)
	for name, argv := range map[string][]string{
		"node":     {nodeWithLibraries(t), "node/libraries.mjs"},
		"glide":    {nodeWithLibraries(t), "node/glide.mjs"},
		"limits2":  {framework.NeedPython(t), "python_limits.py"},
		"limits5":  {testenv.Program(t, "python3-limits"), "python_limits.py"},
		"flask":    {testenv.Program(t, "python3-limits"), "python_flask.py"},
		"dramatiq": {testenv.Program(t, "python3-frameworks"), "python_dramatiq.py"},
		"django":   {testenv.Program(t, "python3-frameworks"), "python_django.py"},
		"fastapi":  {testenv.Program(t, "python3-frameworks"), "python_fastapi.py"},
		"ruby":     {testenv.Program(t, "ruby"), "rack_attack.rb"},
		"go":       {goDriver},
		"java":     framework.JavaProgram(t, "../jvm/drivers", "Libraries"),
	} {
		t.Run(name, func(t *testing.T) {
			server := "redis-server"
			if name == "glide" { // its functions use the table server, which Redis lacks
				server = "valkey-server"
			}
			test(t, launch.Redis(t, server), func(store string) libraryDriver {
				return framework.StartDriver(t, append(argv, framework.PortOf(store))...)
			})
		})
	}
	t.Run("traefik", func(t *testing.T) {
		test(t, launchRedis(t), func(store string) libraryDriver { return startTraefikDriver(t, store) })
	})
}

// documentedPatterns returns a library's patterns from the manual, for keys that begin with "quota:".
func documentedPatterns(t *testing.T, driverName string) (patterns []string) {
	t.Helper()
	if driverName == "glide" {
		driverName = "rate-limiter-flexible"
	}
	_, table, _ := strings.Cut(framework.ReadText(t, "../../docs/mirror.md"), "## Key patterns")
	for words := strings.Split(driverName, ","); len(words) > 0; words = words[:len(words)-1] {
		if _, row, found := strings.Cut(table, "\n| "+strings.Join(words, " ")+" | "); found {
			cell, _, _ := strings.Cut(row, " |")
			return strings.Split(strings.NewReplacer("`", "", "NAME", "quota:").Replace(cell), ", ")
		}
	}
	t.Fatalf("the manual has no key pattern for %s", driverName)
	return nil
}

// checkPatterns checks that each of a library's patterns matches a key, and that together they match all.
func checkPatterns(t *testing.T, store framework.Client, name string) {
	t.Helper()
	left := store.Keys(t.Context(), "*").Val()
	for _, pattern := range documentedPatterns(t, name) {
		keys := store.Keys(t.Context(), pattern).Val()
		if len(keys) == 0 {
			t.Errorf("%s: %s matches nothing", name, pattern)
		}
		left = slices.DeleteFunc(left, func(key string) bool { return slices.Contains(keys, key) })
	}
	if len(left) > 0 {
		t.Errorf("%s: the patterns miss %.80q", name, left)
	}
}

// wantHits makes one hit for each word of results, which are "allow" or "deny".
func wantHits(t *testing.T, d libraryDriver, name, key, results string) {
	t.Helper()
	for i, want := range strings.Fields(results) {
		if got := d.Ask(name, "hit", key); !strings.HasPrefix(got, want) {
			t.Errorf("%s, key %s, hit %d: %q, want %s", name, key, i+1, got, want)
		}
	}
}

func TestLibrariesKeyPatterns(t *testing.T) {
	forEachDriver(t, func(t *testing.T, source string, start func(string) libraryDriver) {
		d, store := start(source), framework.Dial(t, source)
		for _, name := range d.Names() {
			framework.WantReply(t, store, "OK", "FLUSHALL")
			wantHits(t, d, name, "quota:ann", "allow allow allow deny")
			checkPatterns(t, store, name)
		}
	})
}

// A spent quota stays spent if the user takes the pattern from the help, or from a warning.
func TestLibrariesImportAdvice(t *testing.T) {
	to := framework.StartPatientCluster(t, 1).Leader()
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return to.Client.SAdd(t.Context(), "ready", 1).Err() == nil })
	im, source := importRun{t, to}, launchRedis(t)
	on := func(store string, argv []string) *framework.Driver {
		return framework.StartDriver(t, append(argv, framework.PortOf(store))...)
	}
	advised := func(text string) string {
		found := regexp.MustCompile(`--match '(.+?)'`).FindStringSubmatch(text)
		if found == nil {
			t.Fatalf("no pattern in %q", text)
		}
		return found[1]
	}

	flask := []string{testenv.Program(t, "python3-limits"), "python_flask.py"}
	wantHits(t, on(source, flask), "Flask-Limiter,fixed-window", "ann", "allow allow allow")
	help, _, _ := framework.RunCLI(t, "import", "redis", "--help")
	im.want(0, "copied=1", "redis://"+source, "--match", advised(help))
	wantHits(t, on(to.Addr, flask), "Flask-Limiter,fixed-window", "ann", "deny")

	java := framework.JavaProgram(t, "../jvm/drivers", "Libraries")
	wantHits(t, on(source, java), "Redisson", "quota:ann", "allow allow allow")
	args := []string{"redis://" + source, "--match", "quota:*"}
	_, warning := im.want(0, "copied=1", args...)
	if report, _ := im.want(0, "copied=2 unchanged=1", append(args, "--match", advised(warning))...); len(report.Missed) > 0 {
		t.Errorf("still missed: %v", report.Missed)
	}
	wantHits(t, on(to.Addr, java), "Redisson", "quota:ann", "deny")
}
