//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"limitd/e2e/framework"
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
		old, now := framework.NewCluster(t, 1, framework.PatientLimits), framework.NewCluster(t, 1, framework.PatientLimits)
		a, b := old.Nodes[0], now.Nodes[0]
		var oldURL, nowURL string
		if rel.hasFeatures() {
			oldURL, nowURL = old.EnableHTTP()[a], now.EnableHTTP()[b]
		}
		old.StartBuild(rel.bin, a)
		now.StartAll()
		old.AwaitAllReady()

		compareReplies(t, a.Client, b.Client)
		wantKept(t, "command", `([\w.|-]+)`, textReply(a.Client, "COMMAND LIST"), textReply(b.Client, "COMMAND LIST"))
		wantKept(t, "INFO field", `(?m)^(\w+):`, textReply(a.Client, "INFO default"), textReply(b.Client, "INFO default"))
		wantSince(t, rel, a.Client, b.Client)
		compareFlags(t, rel.bin)
		compareOutput(t, rel, a, b)
		if _, stderr, code := framework.RunCLI(t, "config", "check", filepath.Join(rel.src, "cluster.example.toml")); code != 0 {
			t.Errorf("the release's example configuration: %s", stderr)
		}
		if !rel.hasFeatures() {
			return
		}
		wantKept(t, "metric", `# TYPE (limitd_\w+ \w+)`, httpBody(t, oldURL+"/metrics"), httpBody(t, nowURL+"/metrics"))
		wantKept(t, "route", `(?m)^  (/\S+):`, httpBody(t, oldURL+"/v1/openapi.yaml"), httpBody(t, nowURL+"/v1/openapi.yaml"))
		const values = "deploy/helm/limitd/values.yaml"
		wantKept(t, "Helm value", `(?m)^( *\w+):`, framework.ReadText(t, filepath.Join(rel.src, values)), framework.ReadText(t, "../../"+values))
		examples, _ := filepath.Glob(filepath.Join(rel.src, "examples/policies/*.toml"))
		var document string
		for _, file := range examples {
			document += framework.ReadText(t, file) + "\n"
		}
		b.Client.Expect("1", "RL.POLICY SET", document)
		if rel.entry < correctionsEntry {
			return
		}
		for _, kind := range []string{"config", "policy"} {
			schema := func(bin string) string { return framework.MustRun(t, ".", bin, kind, "schema") }
			wantKept(t, kind+" key", `"([a-z0-9_]+)": \{`, schema(rel.bin), schema(framework.Binary))
		}
	})
}

// compareReplies uses calls whose replies do not depend on the time.
func compareReplies(t *testing.T, old, now framework.Client) {
	for _, command := range []string{
		"CL.THROTTLE cell 9 1 3600 4", "CL.THROTTLE fresh 9 1 3600 11", "CL.THROTTLE cell 9 1", "CL.THROTTLE cell x 1 1",
		"RL.TAKE k often", "RL.TAKE k 1/1s COST -1", "RL.REFUND k 1/1h 1 ID unknown", "RL.LIST absent",
		"EXISTS cell absent", "TYPE cell", "TTL absent", "DBSIZE", "SCAN 0 COUNT 1000", "DEL cell absent", "FLUSHALL",
		"SELECT 16", "NONSENSE", "CONFIG GET databases",
	} {
		if want, got := textReply(old, command), textReply(now, command); got != want {
			t.Errorf("%s: %s, but the release replies %s", command, got, want)
		}
	}
	for _, limit := range slowLimits() {
		for _, command := range []string{"RL.TAKE", "RL.PEEK"} {
			want, got := old.Ints(command, limit, limit), now.Ints(command, limit, limit)
			if len(got) != len(want) || !slices.Equal(got[:3], want[:3]) {
				t.Errorf("%s %s: %v, but the release replies %v", command, limit, got, want)
			}
		}
	}
}

// wantSince checks that COMMAND DOCS dates a command after the release exactly if the release lacks it.
func wantSince(t *testing.T, rel release, old, now framework.Client) {
	docs := textReply(now, "COMMAND DOCS")
	released := strings.Fields(strings.Trim(textReply(old, "COMMAND LIST"), "[]"))
	for name := range strings.FieldsSeq(strings.Trim(textReply(now, "COMMAND LIST"), "[]")) {
		match := regexp.MustCompile(`[ \[]` + regexp.QuoteMeta(name) + ` \[summary .*? since (\d+\.\d+\.\d+) `).FindStringSubmatch(docs)
		if match == nil {
			t.Errorf("COMMAND DOCS has no version for %s", name)
		} else if since, has := match[1], slices.Contains(released, name); has != rel.isAtLeast(since) {
			t.Errorf("%s is documented since %s; release %s has it: %v", name, since, rel.version, has)
		}
	}
}

func versionNumbers(version string) []int {
	numbers := make([]int, 3)
	fmt.Sscanf(version, "%d.%d.%d", &numbers[0], &numbers[1], &numbers[2])
	return numbers
}

// compareOutput runs subcommands of each build against its own node. They must end with the same exit
// code, and this build's JSON must have every field of the release's, with the same type.
func compareOutput(t *testing.T, rel release, old, now *framework.Node) {
	commands := []string{
		"version --json", "cluster status --json --addr @", "cluster nodes --json --addr @",
		"take output 1/1d --json --addr @", "take output 1/1d --json --addr @", "take output often --addr @",
		"throttle output 9 1 3600 --json --addr @", "nonsense",
	}
	if rel.hasFeatures() {
		commands = append(commands, "health --addr @")
	}
	for _, command := range commands {
		run := func(bin string, nd *framework.Node) (fields []string, code int) {
			cmd := exec.Command(bin, strings.Fields(strings.ReplaceAll(command, "@", nd.Addr))...)
			out, _ := cmd.Output() // the exit code is compared
			var value any
			if json.Unmarshal(out, &value) != nil {
				return nil, cmd.ProcessState.ExitCode()
			}
			return jsonFields("", value), cmd.ProcessState.ExitCode()
		}
		before, wantCode := run(rel.bin, old)
		after, code := run(framework.Binary, now)
		if code != wantCode {
			t.Errorf("limitd %s exits with %d, but the release with %d", command, code, wantCode)
		}
		if strings.Contains(command, "--json") && len(before) == 0 {
			t.Errorf("limitd %s: the release prints no JSON", command)
		}
		for _, field := range before {
			if !slices.Contains(after, field) {
				t.Errorf("limitd %s no longer prints %s", command, field)
			}
		}
	}
}

// jsonFields lists the path and type of each number, string and Boolean in a decoded JSON value.
func jsonFields(path string, value any) (fields []string) {
	switch value := value.(type) {
	case nil:
	case map[string]any:
		for name, member := range value {
			fields = append(fields, jsonFields(path+"."+name, member)...)
		}
	case []any:
		for _, element := range value {
			fields = append(fields, jsonFields(path+"[]", element)...)
		}
	default:
		fields = append(fields, fmt.Sprintf("%s (%T)", path, value))
	}
	return fields
}

var helpTexts sync.Map // by command line; every release is compared with the same help of this build

// compareFlags compares the help of a subcommand, and of all below it.
func compareFlags(t *testing.T, released string, path ...string) {
	help := func(bin string) string {
		cmd := exec.Command(bin, append(slices.Clone(path), "--help")...)
		output, _ := helpTexts.LoadOrStore(cmd.String(), sync.OnceValues(cmd.Output))
		out, err := output.(func() ([]byte, error))()
		if err != nil {
			t.Errorf("%s: %v", cmd, err)
		}
		return string(out)
	}
	before, after := help(released), help(framework.Binary)
	// A hidden subcommand is in no list, but has its own usage line.
	if !strings.Contains(after, strings.Join(append([]string{"\nUsage:\n  limitd"}, path...), " ")) {
		t.Errorf("subcommand %v is gone", path)
	}
	wantKept(t, fmt.Sprint("flag of ", path), `(?m)^ +(?:-\w, )?(--[\w-]+)`, before, after)
	const subcommand = `(?m)^  ([a-z-]+) +[A-Z]`
	_, list, _ := strings.Cut(before, "\nUsage:")
	for _, match := range regexp.MustCompile(subcommand).FindAllStringSubmatch(list, -1) {
		if name := match[1]; name != "help" && name != "limitd" {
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
