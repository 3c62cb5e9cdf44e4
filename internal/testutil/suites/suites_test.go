package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
)

// inProject enters a new repository with the real .ci/suites, to which it adds these suites.
func inProject(t *testing.T, suites string) {
	testenv.Program(t, "git")
	testenv.Program(t, "bash")
	script, err := os.ReadFile("../../../.ci/suites")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	t.Setenv("SCRIPT", strings.Replace(string(script), "\n", "\n"+suites+"\n", 1))
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	sh(t, `mkdir .ci out; printf %s "$SCRIPT" >.ci/suites; chmod +x .ci/suites
		echo 'a: p TestRoot: a reason' >.ci/waivers; echo out >.gitignore
		git init -q; git config user.name test; git config user.email test@example.com; git add .; git commit -qm first`)
}

func sh(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

// want runs the command, and checks its verdict and some words of its summary or error.
func want(t *testing.T, passes bool, words string, args ...string) {
	t.Helper()
	var out strings.Builder
	err := run(&out, args)
	_, summary, _ := strings.Cut(out.String(), "== summary")
	if err != nil {
		summary += err.Error()
	}
	if (err == nil) != passes || !strings.Contains(summary, words) {
		t.Errorf("%q: got %v, want passes=%v and %q in:\n%s", args, err, passes, words, &out)
	}
}

func TestVerdicts(t *testing.T) {
	for _, c := range []struct {
		suite, commands string
		passes          bool
		words           string
	}{
		{"a", "false; true", false, "FAILED"},
		{"a", "false | cat; true", false, "FAILED"},
		{"a", "(cd nowhere && true); true", false, "FAILED"},
		{"a", "helper() { printf x; false; true; }; helper", false, "FAILED"},
		{"a", "x=$(false; true)", false, "FAILED"},
		{"a", `true "$(only .ci Renamed)"`, false, "has no TestRenamed"},
		{"a", "exit 3", false, "exit status 3"},
		{"a", "echo 'INCONCLUSIVE: late'", false, "late"},
		{"a", "echo 'RERUN: late'", true, "RERUN: late"},
		{"a", "echo 'skipped: namespaces: no root'", false, "SKIPPED"},
		{"a", "echo 'SKIPPED: p TestRoot: no root'", true, "WAIVED: p TestRoot: a reason"},
		{"a", "echo 'SKIPPED: p TestRootless: no root'", false, "SKIPPED"},
		{"b", "echo 'SKIPPED: p TestRoot: no root'", false, "SKIPPED"},
	} {
		t.Run(c.commands, func(t *testing.T) {
			inProject(t, "suite_"+c.suite+"() { "+c.commands+"; }")
			want(t, c.passes, c.words, "-background", c.suite)
		})
	}
}

func TestSecondRunDoesOnlyWhatHasNotPassed(t *testing.T) {
	inProject(t, `suite_a() { echo a$SEED >>out/ran; test -e out/fixed; }; suite_b() { echo b$SEED >>out/ran; }`)
	args := []string{"-keep", "out", "-alone", "a b"}
	want(t, false, "not passed: a", args...)
	sh(t, "touch out/fixed")
	want(t, true, "FAILED", args...)
	want(t, true, "/1/a.1.log", args...)
	want(t, true, "(with SEED=1)", append(args, "-seed", "2")...)
	sh(t, "rm out/fixed; git commit -qm second --allow-empty")
	want(t, false, "not passed: a", args...)
	if got := sh(t, "cat out/ran"); got != "a1 b1 a1 a2 b2 a1 b1" {
		t.Errorf("these ran: %s", got)
	}
}

func TestAWrongResultIsFinalForItsCommit(t *testing.T) {
	inProject(t, `suite_a() { echo $SEED >>out/ran; test -e out/fixed || echo 'FINAL: admitted 101 of 100'; }; suite_b() { true; }`)
	args := []string{"-keep", "out", "-alone", "a"}
	sh(t, "touch out/fixed")
	want(t, true, "1 of 1", args...)
	sh(t, "rm out/fixed")
	want(t, false, "admitted 101 of 100", append(args, "-seed", "2")...)
	sh(t, "touch out/fixed")
	for _, seed := range []string{"1", "2", "3"} {
		want(t, false, "/2/a.1.log is final", append(args, "-seed", seed)...)
	}
	want(t, false, "/2/a.1.log is final", "-keep", "out", "-alone", "b")

	// As if Ctrl-C had come just after that line.
	sh(t, `echo '{"Suite": "a", "Seed": "2", "Number": 1, "Result": "INTERRUPTED"}' >"$(echo out/*/2/a.1.json)"`)
	want(t, false, "admitted 101 of 100", append(args, "-seed", "2")...)

	sh(t, "git commit -qm second --allow-empty")
	want(t, true, "1 of 1", args...)
	if got := sh(t, "cat out/ran"); got != "1 2 1" {
		t.Errorf("these seeds ran: %s", got)
	}
}

func TestAPassBelongsToOneCommit(t *testing.T) {
	inProject(t, `suite_a() { $CHANGE; }`)
	args := []string{"-keep", "out", "-alone", "a"}
	t.Setenv("CHANGE", "touch new.go")
	want(t, false, "new.go", args...)
	t.Setenv("CHANGE", "rm new.go")
	want(t, false, "new.go", args...)
	sh(t, "rm new.go")
	t.Setenv("CHANGE", "git commit -qm second --allow-empty")
	want(t, false, "the commit has changed", args...)
	sh(t, "git checkout -q HEAD~")
	t.Setenv("CHANGE", "true")
	want(t, true, interrupted, args...)
}

func TestPairsRunTogetherAfterTheOthers(t *testing.T) {
	inProject(t, `suite_a() { mkfifo out/pipe; }
		suite_b() { test -p out/pipe; timeout 60 cat out/pipe; }
		suite_c() { test -p out/pipe; timeout 60 cp /dev/null out/pipe; }`)
	want(t, true, "3 of 3", "-alone", "a", "-paired", "b c")
}

func TestPartsOfATierLeaveNoSuiteOut(t *testing.T) {
	inProject(t, `make() { :; }; exec() { echo "$@"; }`) // so the script prints the command that it would run
	for _, tier := range []string{"release-check", "nightly"} {
		suites := func(part string) []string {
			_, names, _ := strings.Cut(sh(t, "PART="+part+" .ci/suites "+tier), " -alone ")
			return slices.Sorted(strings.FieldsSeq(strings.Replace(names, "-paired", "", 1)))
		}
		kubernetes, other := suites("kubernetes"), suites("other")
		if len(kubernetes) != 1 || !strings.HasPrefix(kubernetes[0], "kubernetes") {
			t.Errorf("%s: the part kubernetes has %q", tier, kubernetes)
		}
		if both := slices.Sorted(slices.Values(append(other, kubernetes...))); !slices.Equal(both, suites("")) {
			t.Errorf("%s: the parts have %q, and the whole %q", tier, both, suites(""))
		}
	}
	if got := sh(t, "PART=k8s .ci/suites nightly || echo $?"); !strings.HasSuffix(got, "or other 2") {
		t.Errorf("an unknown part gives: %s", got)
	}
}

func TestWaiverNeedsAReason(t *testing.T) {
	inProject(t, "")
	sh(t, "echo 'a: p TestOther: ' >>.ci/waivers")
	want(t, false, ".ci/waivers:2", "-alone", "a")
}
