//go:build deploy

package deploy

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
)

// How the objects that the chart renders fit together.

// chartObject has the fields that the tests read, of any kind of object or template.
type chartObject struct {
	Kind     string
	Metadata struct{ Labels map[string]string }
	Spec     struct {
		Selector    any
		PodSelector labelSelector `yaml:"podSelector"`
		Claims      any           `yaml:"volumeClaimTemplates"`
		Template    *chartObject
		JobTemplate *chartObject `yaml:"jobTemplate"`
		Containers  []struct{ Image string }
		Groups      any
		Ingress     []struct {
			Ports []struct{ Port int }
			From  []struct {
				PodSelector labelSelector `yaml:"podSelector"`
			}
		}
	}
}

type labelSelector struct {
	Labels      map[string]string `yaml:"matchLabels"`
	Expressions []struct {
		Key, Operator string
		Values        []string
	} `yaml:"matchExpressions"`
}

func (s labelSelector) matches(labels map[string]string) bool {
	for key, value := range s.Labels {
		if labels[key] != value {
			return false
		}
	}
	for _, e := range s.Expressions {
		if e.Operator != "In" || !slices.Contains(e.Values, labels[e.Key]) {
			return false
		}
	}
	return true
}

// pod returns the pod that the object is or creates, or nil.
func (o *chartObject) pod() *chartObject {
	switch {
	case o == nil || o.Spec.Containers != nil:
		return o
	case o.Spec.JobTemplate != nil:
		return o.Spec.JobTemplate.pod()
	}
	return o.Spec.Template.pod()
}

// openPorts returns the ports to which a NetworkPolicy admits a pod.
func (o *chartObject) openPorts(labels map[string]string) (ports string) {
	for _, rule := range o.Spec.Ingress {
		admitted := len(rule.From) == 0
		for _, from := range rule.From {
			admitted = admitted || from.PodSelector.matches(labels)
		}
		if admitted {
			ports += fmt.Sprint(rule.Ports)
		}
	}
	return ports
}

func renderChart(t *testing.T, args string) (objects []chartObject) {
	t.Helper()
	text := framework.MustRun(t, ".", "helm", strings.Fields("template "+args+" "+chartDir)...)
	for document := range strings.SplitSeq(text, "\n---\n") {
		var o chartObject
		if err := yaml.Unmarshal([]byte(document), &o); err != nil {
			t.Fatalf("%v:\n%s", err, document)
		}
		objects = append(objects, o)
	}
	return objects
}

func TestDeployHelmLabelsAndDigest(t *testing.T) {
	t.Parallel()
	for _, o := range renderChart(t, "a --set commonLabels.team=edge,serviceMonitor.labels.team=edge,image.digest="+chartDigest+allChartObjects) {
		if o.Metadata.Labels["team"] != "edge" {
			t.Errorf("%s lacks the common label", o.Kind)
		}
		if strings.Contains(fmt.Sprint(o.Spec.Selector, o.Spec.PodSelector, o.Spec.Claims, o.Spec.Ingress), "edge") {
			t.Errorf("%s has the common label in a selector or an immutable field", o.Kind)
		}
		pod := o.pod()
		if pod == nil {
			continue
		}
		if pod.Metadata.Labels["team"] != "edge" || pod.Spec.Containers[0].Image != "limitd@"+chartDigest {
			t.Errorf("the pod of %s lacks the label or the digest: %+v", o.Kind, pod)
		}
	}
}

func TestDeployHelmNetworkPolicy(t *testing.T) {
	t.Parallel()
	const name = "app.kubernetes.io/name"
	sources := map[string]map[string]string{"another release": {name: "limitd", "app.kubernetes.io/instance": "b"}}
	for _, app := range []string{"client", "prometheus", "region", "stranger"} {
		sources[app] = map[string]string{"app": app}
	}
	var policy chartObject
	for _, o := range renderChart(t, "a"+allChartObjects+",listeners.grpc=true"+
		",networkPolicy.monitoring[0].podSelector.matchLabels.app=prometheus,networkPolicy.peers[0].podSelector.matchLabels.app=region") {
		if o.Kind == "NetworkPolicy" {
			policy = o
		}
		if pod := o.pod(); pod != nil {
			sources[pod.Metadata.Labels[name]] = pod.Metadata.Labels
		}
	}
	got := map[string]string{}
	for source, labels := range sources {
		if policy.Spec.PodSelector.matches(labels) != (source == "limitd") {
			t.Errorf("%s: the policy must select the nodes and no other pod", source)
		}
		got[source] = policy.openPorts(labels)
	}
	want := map[string]string{
		"limitd":          "[{6380} {7380}]",
		"limitd-idle":     "[{6380} {7380}]",
		"region":          "[{6380} {7380}]",
		"limitd-check":    "[{6380}]",
		"limitd-policy":   "[{6380}]",
		"limitd-backup":   "[{6380}]",
		"client":          "[{6380} {8380} {9380}]",
		"prometheus":      "[{8380}]",
		"stranger":        "",
		"another release": "",
	}
	if !maps.Equal(got, want) {
		t.Errorf("the open ports are\n%v; want\n%v", got, want)
	}
}

func TestDeployHelmNetworkPolicyAdmitsOtherShards(t *testing.T) {
	t.Parallel()
	const values = ",existingSecret=s,networkPolicy.enabled=true,networkPolicy.clients[0].podSelector.matchLabels.app=client --show-only templates/"
	policy := renderChart(t, "b --set shardOf=a"+values+"networkpolicy.yaml")[0]
	for release, want := range map[string]string{"a --set shardOf=a": "[{6380}]", "c --set shardOf=a": "[{6380}]", "c --set shardOf=c": ""} {
		pod := renderChart(t, release+values+"statefulset.yaml")[0].pod()
		if got := policy.openPorts(pod.Metadata.Labels); got != want {
			t.Errorf("release %s reaches the ports %q, want %q", release, got, want)
		}
	}
}

// The cases of alerts_test.yml make every alert fire for the job limitd-bad. Here that is a release.
func TestDeployHelmAlertsForItsOwnRelease(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name string, value any) {
		text, err := yaml.Marshal(value)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for file, release := range map[string]string{
		"bad":      "limitd-bad --namespace a --set prometheusRule.applications=true",
		"good":     "limitd-good --namespace a",
		"never":    "limitd-never --namespace a",
		"other":    "limitd-other --namespace a",
		"namesake": "limitd-bad --namespace b",
	} {
		rule := renderChart(t, release+allChartObjects+" --show-only templates/prometheusrule.yaml")[0]
		write(file, map[string]any{"groups": rule.Spec.Groups})
	}

	text, err := os.ReadFile(pages.MonitoringDir + "/alerts_test.yml")
	if err != nil {
		t.Fatal(err)
	}
	var cases struct{ Tests []map[string]any }
	if err := yaml.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	for _, c := range cases.Tests {
		for _, input := range c["input_series"].([]any) {
			input := input.(map[string]any)
			series := input["series"].(string)
			if !strings.Contains(series, "namespace=") {
				input["series"] = strings.Replace(series, "{", `{namespace="a",`, 1)
			}
		}
	}
	write("own", map[string]any{"rule_files": []string{"bad", "good", "never"}, "tests": cases.Tests})
	for _, c := range cases.Tests {
		c["promql_expr_test"] = []any{map[string]string{"expr": "count_over_time(ALERTS[1h])", "eval_time": "40m"}}
	}
	write("others", map[string]any{"rule_files": []string{"other", "namesake"}, "tests": cases.Tests})
	framework.MustRun(t, dir, "promtool", "test", "rules", "own", "others")

	rules := fmt.Sprint(renderChart(t, "a"+allChartObjects+",prometheusRule.job=own,prometheusRule.disabled={LimitdSlowDisk}"))
	if strings.Contains(rules, "LimitdSlowDisk") || !strings.Contains(rules, `job="own"}`) {
		t.Errorf("prometheusRule.job or disabled had no effect:\n%s", rules)
	}
}
