//go:build deploy

package deploy

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// metricFilter and metricAlarm imitate as much of CloudWatch as ecs.yaml uses.
type metricFilter struct {
	Pattern string              `yaml:"FilterPattern"`
	Metrics []map[string]string `yaml:"MetricTransformations"`
}

type metricAlarm struct {
	Namespace  string   `yaml:"Namespace"`
	Metric     string   `yaml:"MetricName"`
	Statistic  string   `yaml:"Statistic"`
	Comparison string   `yaml:"ComparisonOperator"`
	Threshold  string   `yaml:"Threshold"`
	Missing    string   `yaml:"TreatMissingData"`
	Actions    []string `yaml:"AlarmActions"`
}

// filterFor returns the filter that makes a metric, and fails the test if there is none.
func (s stack) filterFor(t *testing.T, namespace, name string) metricFilter {
	for _, r := range s.Resources {
		for _, m := range r.Properties.Filter.Metrics {
			if m["MetricNamespace"] == namespace && m["MetricName"] == name {
				return r.Properties.Filter
			}
		}
	}
	t.Fatalf("no filter makes the metric %s in %s", name, namespace)
	return metricFilter{}
}

var filterTerm = regexp.MustCompile(`^\$\.(\w+) = ("\w+"|\d+)$`)

func (f metricFilter) matches(t *testing.T, event map[string]json.RawMessage) bool {
	for term := range strings.SplitSeq(strings.Trim(f.Pattern, "{ }"), " && ") {
		m := filterTerm.FindStringSubmatch(term)
		if m == nil {
			t.Fatalf("cannot evaluate the pattern %s", f.Pattern)
		}
		if string(event[m[1]]) != m[2] {
			return false
		}
	}
	return true
}

// samples returns the metric's values in a log.
func (f metricFilter) samples(t *testing.T, log string) (all []float64) {
	field := strings.TrimPrefix(f.Metrics[0]["MetricValue"], "$.")
	for line := range strings.Lines(log) {
		var event map[string]json.RawMessage
		if json.Unmarshal([]byte(line), &event) != nil || !f.matches(t, event) {
			continue
		}
		value, err := strconv.ParseFloat(string(event[field]), 64)
		if err != nil {
			t.Fatalf("%s is not a number in %s", field, line)
		}
		all = append(all, value)
	}
	return all
}

func (a metricAlarm) breaches(t *testing.T, samples []float64) bool {
	if len(samples) == 0 {
		return a.Missing == "breaching"
	}
	threshold, err := strconv.ParseFloat(a.Threshold, 64)
	if err != nil {
		t.Fatal(err)
	}
	switch a.Statistic + " " + a.Comparison {
	case "Maximum LessThanThreshold":
		return slices.Max(samples) < threshold
	case "Maximum GreaterThanThreshold":
		return slices.Max(samples) > threshold
	}
	t.Fatalf("cannot evaluate the alarm %+v", a)
	return false
}

// alarms returns the sorted names of the alarms that would notify the topic, if each period had this log.
func (s stack) alarms(t *testing.T, log string) (names []string) {
	for name, r := range s.Resources {
		a := r.Properties.Alarm
		if !slices.Contains(a.Actions, s.Outputs["Topic"].Value) {
			continue
		}
		if a.breaches(t, s.filterFor(t, a.Namespace, a.Metric).samples(t, log)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
