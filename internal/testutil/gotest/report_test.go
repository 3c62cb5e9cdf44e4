package main

import (
	"strings"
	"testing"
)

func TestReportShowsAllThatDidNotPass(t *testing.T) {
	const events = `
{"Action":"build-output","Output":"a.go:1: undefined: x\n"}
{"Action":"output","Package":"p","Test":"TestQuiet","Output":"    a_test.go:1: detail\n"}
{"Action":"pass","Package":"p","Test":"TestQuiet"}
{"Action":"output","Package":"p","Test":"TestStall","Output":"    a_test.go:2: INCONCLUSIVE: too slow\n"}
{"Action":"pass","Package":"p","Test":"TestStall"}
{"Action":"output","Package":"p","Test":"TestRoot","Output":"    a_test.go:3: needs root\n"}
{"Action":"output","Package":"p","Test":"TestRoot","Output":"--- SKIP: TestRoot (0.00s)\n"}
{"Action":"skip","Package":"p","Test":"TestRoot"}
{"Action":"output","Package":"p","Test":"TestHuge","Output":"    a_test.go:5: left to make test-full\n"}
{"Action":"skip","Package":"p","Test":"TestHuge"}
{"Action":"output","Package":"p","Test":"TestWrong","Output":"=== RUN   TestWrong\n"}
{"Action":"output","Package":"p","Test":"TestWrong","Output":"    a_test.go:4: got 1, want 2\n"}
{"Action":"output","Package":"p","Test":"TestWrong","Output":"--- FAIL: TestWrong (0.00s)\n"}
{"Action":"fail","Package":"p","Test":"TestWrong"}
{"Action":"output","Package":"p","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"output","Package":"p","Output":"FAIL\tp\n"}
{"Action":"fail","Package":"p"}`
	const want = `a.go:1: undefined: x
--- FAIL: TestWrong (0.00s)
    a_test.go:4: got 1, want 2
FINAL: p TestWrong
FAIL	p
panic: test timed out
FINAL: p TestHangs has not ended
SKIPPED: p TestRoot: a_test.go:3: needs root
FAILED: LIMITD_TEST_QUICK=1 RAPID_SEED=7 go test p -tags slow -count=1 -run '^TestWrong$'
1 large tests are left to make test-full
1 tests passed, 1 failed, 1 skipped, 1 inconclusive
`
	t.Setenv("RAPID_SEED", "7")
	t.Setenv("LIMITD_TEST_QUICK", "1")
	var got strings.Builder
	if err := newResults(&got, []string{"-tags", "slow", "./..."}).report(strings.NewReader(events)); err != nil || got.String() != want {
		t.Errorf("got %q, %v", got.String(), err)
	}
}

func TestALateSubtestIsShownAsFailed(t *testing.T) {
	got := resultFirst([]string{"    a_test.go:1: LATE: slow\n", "    --- PASS: TestA/b (1s)\n"}, "fail")
	if got[0] != "    --- FAIL: TestA/b (1s)\n" {
		t.Errorf("got %q", got)
	}
}

func TestARunWithoutTestsFails(t *testing.T) {
	if err := newResults(&strings.Builder{}, nil).report(strings.NewReader(`{"Action":"skip","Package":"p"}`)); err == nil {
		t.Error("it passed")
	}
}
