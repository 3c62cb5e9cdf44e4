//go:build compat

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// wantKept checks that everything the release has, by a pattern's first group, is still there.
func wantKept(t *testing.T, what, pattern, released, now string) {
	t.Helper()
	names := func(text string) (all []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			all = append(all, match[1])
		}
		return all
	}
	before, after := names(released), names(now)
	if len(before) == 0 {
		t.Errorf("found no %s in the release", what)
	}
	for _, name := range before {
		if !slices.Contains(after, name) {
			t.Errorf("%s %s is gone", what, name)
		}
	}
}

// What a program or a script can ask of the release, it can ask of this build.
func TestReleaseProgramsKeepWorking(t *testing.T) {
	forEachRelease(t, func(t *testing.T, rel release) {
		old, now := newCluster(t, 1, patientLimits), newCluster(t, 1, patientLimits)
		a, b := old.nodes[0], now.nodes[0]
		var oldURL, nowURL string
		if rel.hasFeatures() {
			oldURL, nowURL = old.withHTTP()[a], now.withHTTP()[b]
		}
		old.startBuild(rel.bin, a)
		now.startAll()
		old.awaitAllDecide()

		compareReplies(t, a.r, b.r)
		wantKept(t, "command", `([\w.|-]+)`, a.r.text("COMMAND LIST"), b.r.text("COMMAND LIST"))
		wantKept(t, "INFO field", `(?m)^(\w+):`, a.r.text("INFO default"), b.r.text("INFO default"))
		compareFlags(t, rel.bin)
		if _, stderr, code := limitd(t, "config", "check", filepath.Join(rel.src, "cluster.example.toml")); code != 0 {
			t.Errorf("the release's example configuration: %s", stderr)
		}
		if !rel.hasFeatures() {
			return
		}
		wantKept(t, "metric", `# TYPE (limitd_\w+ \w+)`, httpBody(t, oldURL+"/metrics"), httpBody(t, nowURL+"/metrics"))
		wantKept(t, "route", `(?m)^  (/\S+):`, httpBody(t, oldURL+"/v1/openapi.yaml"), httpBody(t, nowURL+"/v1/openapi.yaml"))
		const values = "deploy/helm/limitd/values.yaml"
		wantKept(t, "Helm value", `(?m)^( *\w+):`, readText(t, filepath.Join(rel.src, values)), readText(t, "../"+values))
		examples, _ := filepath.Glob(filepath.Join(rel.src, "examples/policies/*.toml"))
		var document string
		for _, file := range examples {
			document += readText(t, file) + "\n"
		}
		b.r.replies("1", "RL.POLICY SET", document)
	})
}

// text is the printed reply of a command, or the prefix of its error.
func (c client) text(command string) string {
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	reply, err := c.Do(c.t.Context(), args...).Result()
	if err != nil {
		return "-" + code(err)
	}
	return fmt.Sprint(reply)
}

// compareReplies uses calls whose replies do not depend on the time.
func compareReplies(t *testing.T, old, now client) {
	for _, command := range []string{
		"CL.THROTTLE cell 9 1 3600 4", "CL.THROTTLE fresh 9 1 3600 11", "CL.THROTTLE cell 9 1", "CL.THROTTLE cell x 1 1",
		"RL.TAKE k often", "RL.TAKE k 1/1s COST -1", "RL.REFUND k 1/1h 1 ID unknown", "RL.LIST absent",
		"EXISTS cell absent", "TYPE cell", "TTL absent", "DBSIZE", "SCAN 0 COUNT 1000", "DEL cell absent", "FLUSHALL",
		"SELECT 16", "NONSENSE", "CONFIG GET databases",
	} {
		if want, got := old.text(command), now.text(command); got != want {
			t.Errorf("%s: %s, but the release replies %s", command, got, want)
		}
	}
	for _, limit := range slowLimits() {
		for _, command := range []string{"RL.TAKE", "RL.PEEK"} {
			want, got := old.ints(command, limit, limit), now.ints(command, limit, limit)
			if len(got) != len(want) || !slices.Equal(got[:3], want[:3]) {
				t.Errorf("%s %s: %v, but the release replies %v", command, limit, got, want)
			}
		}
	}
}

// compareFlags compares the help of a subcommand, and of all below it.
func compareFlags(t *testing.T, released string, path ...string) {
	help := func(bin string) string {
		out, err := exec.Command(bin, append(slices.Clone(path), "--help")...).Output()
		if err != nil {
			t.Errorf("%s %v --help: %v", bin, path, err)
		}
		return string(out)
	}
	before, after := help(released), help(tools.limitd)
	wantKept(t, fmt.Sprint("flag of ", path), `(?m)^ +(?:-\w, )?(--[\w-]+)`, before, after)
	const subcommand = `(?m)^  ([a-z-]+) +[A-Z]`
	_, list, _ := strings.Cut(before, "\nUsage:")
	for _, match := range regexp.MustCompile(subcommand).FindAllStringSubmatch(list, -1) {
		if name := match[1]; !strings.Contains(after, "\n  "+name+" ") {
			t.Errorf("subcommand %v %s is gone", path, name)
		} else if name != "help" && name != "completion" && name != "limitd" {
			compareFlags(t, released, append(slices.Clone(path), name)...)
		}
	}
}

func httpBody(t *testing.T, url string) string {
	res, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}
