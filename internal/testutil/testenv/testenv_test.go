package testenv

import "testing"

type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Fatalf(string, ...any) { r.outcome = "failed" }
func (r *recorder) Skipf(string, ...any)  { r.outcome = "skipped" }

func TestMissingProgramSkipsUnlessRequired(t *testing.T) {
	for _, c := range []struct{ required, program, want string }{
		{"", "limitd-no-such-program", "skipped"},
		{"1", "limitd-no-such-program", "failed"},
		{"1", "sh", ""},
	} {
		t.Setenv(requireAll, c.required)
		r := &recorder{TB: t}
		if Program(r, c.program); r.outcome != c.want {
			t.Errorf("%+v: the outcome is %q", c, r.outcome)
		}
	}
}

func TestInconclusiveFailsWithoutReruns(t *testing.T) {
	got := Verdict(t, func(t testing.TB) {
		t.Setenv(RerunsEnv, "")
		Inconclusive(t, "late")
	})
	if got != "failed" {
		t.Errorf("the verdict is %q", got)
	}
}
