package main

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// A row that lacks its program is neither passed nor missed, and each place says so.
func TestARowThatIsNotMeasuredHasNotPassed(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	e := &env{}
	for _, r := range []row{
		{"async", false, envoyRow{Async: true}.measure},
		{"sync", false, envoyRow{}.measure},
	} {
		res, err := r.measure(t.Context(), e)
		if err != nil {
			t.Fatalf("%s: %v", r.name, err)
		}
		if res.ok() {
			t.Errorf("%s: ok", r.name)
		}
		var out strings.Builder
		res.print(&out)
		for what, text := range map[string]string{"report": out.String(), "results": res.markdown(columns{sides: true, targets: true})} {
			if !strings.Contains(text, "NOT MEASURED: envoy is not there: see docs/envoy.md") || strings.Contains(text, "yes") {
				t.Errorf("%s: %s say %q", r.name, what, text)
			}
		}
		if want := "**not measured** |\n"; !strings.HasSuffix(res.markdown(columns{sides: true, targets: true}), want) {
			t.Errorf("results say %q, not %q", res.markdown(columns{sides: true, targets: true}), want)
		}
		if err := e.measure(t.Context(), []row{r}, ""); !errors.Is(err, errUnmeasured) || errors.Is(err, errMissed) {
			t.Errorf("%s: the run ends with %v", r.name, err)
		}
	}
}

// What fails for another reason than an absent program is an error, not a row that is skipped.
func TestAPeerThatFailsIsNoRowThatIsSkipped(t *testing.T) {
	broken := errors.New("it has died")
	res, err := new(result).lacks(broken)
	if !errors.Is(err, broken) || res != nil {
		t.Errorf("lacks = %v, %v", res, err)
	}
}

func TestVerdictNamesWhatWasMissedAndWhatWasNotMeasured(t *testing.T) {
	if err := verdict(nil, nil); err != nil {
		t.Error(err)
	}
	err := verdict([]string{"denied"}, []string{"etcd"})
	if !errors.Is(err, errMissed) || !errors.Is(err, errUnmeasured) || !strings.Contains(err.Error(), "denied") || !strings.Contains(err.Error(), "etcd") {
		t.Errorf("verdict = %v", err)
	}
}

// A gateway that forwards requests without counting them must not become a figure.
func TestEachRequestMustBeChargedOnce(t *testing.T) {
	for charged, good := range map[int64]bool{0: false, 8: false, 9: true, 10: false} {
		g := &gateway{limiter: &rateLimiter{charged: func(context.Context) (int64, error) { return charged, nil }}}
		g.served.Store(9)
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // one try
		if err := g.awaitCharges(ctx); (err == nil) != good {
			t.Errorf("%d of 9 requests were charged: %v", charged, err)
		}
	}
}
