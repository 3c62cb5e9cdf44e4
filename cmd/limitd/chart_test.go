package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestChartCheckOfTheSettings(t *testing.T) {
	const (
		skip        = "--set upgradeCheck.enabled=false"
		absentFile  = "[[user]]\nname = 'app'\npasswords_file = 'absent'\ncommands = ['read']\nkeys = ['*']"
		validPolicy = "[[policy.p.rule]]\nname = 'r'\nlimits = ['1/1s']"
	)
	for _, c := range []struct {
		name, installed, config, policy string
		code                            int
		want                            []string
	}{
		{"first install", "", "", validPolicy, exitOK, []string{"the configuration is valid"}},
		{"first install before its Secrets", "", absentFile, "", exitOK, []string{"warning: the pods will not start", "absent"}},
		{"first install with a typo", "", "log.levle = 1", "", exitError, []string{"levle", skip}},
		{"first install before its variables", "", strings.Replace(absentFile, "passwords_file", "password_env", 1), "", exitOK, []string{"warning: the pods will not start"}},
		{"first install with a wrong value", "", "log.level = 'loud'", "", exitError, []string{"loud", skip}},
		{"invalid policy", "", "", "nonsense", exitError, []string{"not a valid policy document", skip}},
		{"upgrade without a file", "limitd-0.invalid", absentFile, "", exitError, []string{"absent", skip, "--no-hooks"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			write := func(name, text string) string {
				file := filepath.Join(dir, name)
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
				return file
			}
			t.Setenv("LIMITD_CHART_NAME", "limitd")
			t.Setenv("LIMITD_CHART_REPLICAS", "3")
			t.Setenv("LIMITD_CHART_INSTALLED_PEERS", c.installed)
			if c.policy != "" {
				t.Setenv("LIMITD_CHART_POLICY", write("policy.toml", c.policy))
			}
			out, code := runLine(t, "serve --check --data-dir "+dir+"/data --config "+write("limitd.toml", c.config))
			for _, want := range c.want {
				if code != c.code || !strings.Contains(out, want) {
					t.Errorf("code %d; want %d and %q in:\n%s", code, c.code, want, out)
				}
			}
		})
	}
}

func TestChartHasThePresentAlerts(t *testing.T) {
	const (
		source  = "deploy/monitoring/alerts.yml"
		inChart = "deploy/helm/limitd/alerts.yml"
	)
	want, err := os.ReadFile("../../" + source)
	if err != nil {
		t.Fatal(err)
	}
	got, _ := os.ReadFile("../../" + inChart)
	if string(got) != string(want) {
		t.Errorf("the chart's alerts are out of date. Run: cp %s %s", source, inChart)
	}
}
