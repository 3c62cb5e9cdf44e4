package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
)

// noisy returns rounds whose middle half is within 10% of a value.
func noisy(value float64) (all series) {
	for i := range 21 {
		v := value * (0.8 + 0.02*float64(i))
		all = append(all, sample{rate: v, totalCPU: v})
	}
	return all
}

func TestOnlyAChangeBeyondTheControlIsARegression(t *testing.T) {
	steady := slices.Repeat(series{{rate: 1, totalCPU: 1}}, 21)
	for _, tc := range []struct {
		figure  figure
		runs    []float64 // this binary's figure in each run that is needed
		control float64
		want    string
	}{
		{byRate, []float64{0.92}, 1, "within the noise"},
		{byRate, []float64{0.88, 0.88}, 1, "REGRESSION"},
		{byRate, []float64{0.88, 1}, 1, "within the noise"},
		{byRate, []float64{1}, 1.2, "too noisy to tell"},
		{byRate, []float64{1.2}, 1, "better"},
		{byCPU, []float64{1.08}, 1, "within the noise"},
		{byCPU, []float64{1.15, 1.15}, 1, "REGRESSION"},
		{byCPU, []float64{0.8}, 1, "better"},
	} {
		var tr trial
		res, err := tr.judge("load", tc.figure, func() ([]series, error) {
			return []series{noisy(tc.runs[tr.runs]), steady, noisy(tc.control)}, nil
		})
		testenv.Must(t, err)
		if line := res.markdown(columns{}); !strings.HasSuffix(line, tc.want+" |\n") || tr.runs != len(tc.runs) {
			t.Errorf("%+v: after %d runs: %s", tc, tr.runs, line)
		}
		measured := func(context.Context, *env) (*result, error) { return res, nil }
		err = new(env).measure(t.Context(), []row{{measure: measured}}, "")
		if errors.Is(err, errMissed) != (tc.want == "REGRESSION") {
			t.Errorf("%+v: the run ends with %v", tc, err)
		}
	}
}

func TestAnUnsaturatedSideIsNoFigure(t *testing.T) {
	for cores, good := range map[float64]bool{0.46: true, 0.44: false} {
		if _, err := (series{{cores: cores}}).shareUsed(0.5); (err == nil) != good {
			t.Errorf("%g of 0.5 cores: %v", cores, err)
		}
	}
}
