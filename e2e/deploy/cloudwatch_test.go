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

// samples returns a metric's values in a log, and fails the test if no filter makes it.
func (s stack) samples(t *testing.T, namespace, name, log string) (all []float64) {
	found := false
	for _, r := range s.Resources {
		for _, m := range r.Properties.Filter.Metrics {
			if m["MetricNamespace"] == namespace && m["MetricName"] == name {
				found = true
				all = append(all, r.Properties.Filter.samples(t, log)...)
			}
		}
	}
	if !found {
		t.Fatalf("no filter makes the metric %s in %s", name, namespace)
	}
	return all
}

var filterTerm = regexp.MustCompile(`^\$\.(\w+) = ("\w+"|\d+)$`)

// matches takes a line, and its fields if it is JSON.
func (f metricFilter) matches(t *testing.T, line string, event map[string]json.RawMessage) bool {
	if phrase, err := strconv.Unquote(f.Pattern); err == nil {
		return strings.Contains(line, phrase)
	}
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
	field, isField := strings.CutPrefix(f.Metrics[0]["MetricValue"], "$.")
	for line := range strings.Lines(log) {
		var event map[string]json.RawMessage
		_ = json.Unmarshal([]byte(line), &event) // a line of text has no fields
		if !f.matches(t, line, event) {
			continue
		}
		text := field
		if isField {
			text = string(event[field])
		}
		value, err := strconv.ParseFloat(text, 64)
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
		if a.breaches(t, s.samples(t, a.Namespace, a.Metric, log)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
