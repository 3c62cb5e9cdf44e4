package config

import (
	"strings"
	"testing"
)

func TestConfigErrorsNameEditingMistakes(t *testing.T) {
	for doc, want := range map[string]string{
		"[limits]\nmax_queue_requests = \"5\"": "f.toml:2: limits.max_queue_requests: expected a whole number, without quotes",
		"[peers]\ninsecure = \"true\"":         "expected true or false",
		"[cluster]\nname =\u00a0\"a\"":         "U+00A0; use plain spaces",
		"[cluster]\nname = “a”":                "straight quotes",
		"\xff\xfe#\x00":                        "save it as UTF-8",
	} {
		if _, err := Parse("f.toml", []byte(doc)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %s", doc, err, want)
		}
	}
}

func TestConfigMayStartWithAByteOrderMark(t *testing.T) {
	if _, err := Parse("f.toml", []byte("\ufeff"+threeNodes)); err != nil {
		t.Error(err)
	}
}
