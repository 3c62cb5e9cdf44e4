package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestBackupSettings(t *testing.T) {
	for settings, want := range map[string]string{
		"backup-to=s3://bucket":                      "5m0s 168h0m0s} <nil>",
		"backup-to=s3://bucket/a/b/ backup-keep=30d": "720h0m0s} <nil>",
		"backup-to=bucket/a":                         "write s3://BUCKET/PREFIX",
		"backup-to=s3://bucket/../a":                 "write s3://BUCKET/PREFIX",
		"backup-to=s3://key:secret@bucket/a":         "write s3://BUCKET/PREFIX",
		"backup-to=s3://bucket/a.snapshot":           "give a prefix",
		"backup-to=s3://bucket backup-every=off":     "not from 10s to 1d",
		"backup-to=s3://bucket backup-keep=1m":       "not from backup.every",
		"backup-to=s3://bucket backup-keep=24":       "not a duration",
		"backup-every=1m":                            "would have no effect",
		"backup-to=s3://bucket init-once=true":       "requires --discover and --backup-to",
		"discover=nodes.test init-once=true":         "requires --discover and --backup-to",
		"status-every=1ms":                           "not from 1s to 1h",
	} {
		flags := map[string]string{"peer-listen": "127.0.0.1:7390"}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			flags[name] = value
		}
		r, err := Source{Flags: flags, Getenv: func(string) string { return "" }}.Load()
		if got := fmt.Sprint(r.Config.Backup, err); !strings.Contains(got, want) {
			t.Errorf("%s: %s", settings, got)
		}
	}
}
