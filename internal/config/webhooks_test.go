package config

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"limitd/internal/webhook"
)

const oneWebhook = "[[webhook]]\nname = \"billing\"\nurl = \"https://ann:hunter2@billing.example/in\"\nsecret_env = \"HOOK\"\n"

func TestWrongWebhooksAreNamedWithoutTheirSecrets(t *testing.T) {
	with := func(old, text string) string { return strings.Replace(oneWebhook, old, text, 1) }
	for doc, want := range map[string]string{
		with("billing", ""):                      `f.toml:14: webhook[0].name: "" is not a valid name`,
		with("billing", "a b"):                   `f.toml:14: webhook[0].name: "a b" is not a valid name`,
		with("billing", strings.Repeat("n", 65)): "is not a valid name",
		oneWebhook + oneWebhook:                  `f.toml:18: webhook[1].name: "billing" is already used by webhook[0]`,
		strings.Repeat(oneWebhook, 17):           "f.toml:77: webhook[16]: 17 webhooks are listed: at most 16",
		with("url", "#"):                         "f.toml:13: webhook[0].url: is missing",
		with("https://", ""):                     "f.toml:15: webhook[0].url: is not an http:// or https:// address",
		with("https", "ftp"):                     "is not an http://",
		with("billing.example", ""):              "is not an http://",
		with("/in", "/%zz"):                      "is not an http://",
		with("/in", ":65536"):                    "needs a port from 1 to 65535",
		with("/in", "/in "):                      "contains a space",
		with("/in", "/in\u200b"):                 "invisible character",
		with("/in", "/in#x"):                     "contains #",
		with("/in", "/${TOKEN}"):                 "variables are not expanded",
		with("/in", strings.Repeat("/x", 1024)):  "is longer than 2048 bytes",
		with("secret_env", "#"):                  "f.toml:13: webhook[0].secret_env: is missing",
		with("HOOK", "whsec_hunter2"):            "f.toml:16: webhook[0].secret_env: is not the name of a variable",
		with("HOOK", "$HOOK"):                    "is not the name of a variable",
		oneWebhook + `secret = "hunter2"`:        "f.toml:17: webhook.secret: unknown key",
		oneWebhook + `events = ["treshold"]`:     `f.toml:17: webhook[0].events: "treshold" is not a type of event: use adjust, ban,`,
		oneWebhook + `events = []`:               "webhook[0].events: the list is empty",
		oneWebhook + `policies = []`:             "webhook[0].policies: the list is empty",
		oneWebhook + `policies = ["api-*"]`:      `webhook[0].policies: "api-*" is not the name of a policy`,

		oneWebhook + "policies = [" + strings.Repeat(`"a",`, 257) + "]": "257 items are listed: at most 256",
	} {
		_, err := Parse("f.toml", []byte(threeNodes+doc))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.300s\ngot %v, want %s", doc, err, want)
		}
	}
}

func TestWebhookSecrets(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f.toml")
	if err := os.WriteFile(file, []byte(oneWebhook+"events = ['low', 'adjust', 'purge']\npolicies = ['api']"), 0o600); err != nil {
		t.Fatal(err)
	}
	load := func(value string) (Resolved, error) {
		return Source{File: file, Getenv: func(name string) string { return map[string]string{"HOOK": value}[name] }}.Load()
	}
	key := func(n int) []byte { return bytes.Repeat([]byte{0xfb}, n) }
	secret := func(n int) string { return "whsec_" + base64.StdEncoding.EncodeToString(key(n)) }

	r, err := load(secret(24) + " " + secret(64) + "\r\n")
	want := []webhook.Hook{{
		Name: "billing", URL: "https://ann:hunter2@billing.example/in", Keys: [][]byte{key(24), key(64)},
		Events: []string{"low", "adjust", "purge"}, Policies: []string{"api"},
	}}
	if err != nil || !reflect.DeepEqual(r.Config.Hooks(), want) {
		t.Errorf("got %+v, %v", r.Config.Hooks(), err)
	}
	for value, want := range map[string]string{
		"":                                "the variable is not set",
		secret(23):                        "a secret is whsec_ and the base64 of 24 to 64 bytes",
		secret(65):                        "a secret is whsec_",
		secret(32)[len("whsec_"):]:        "a secret is whsec_",
		secret(32) + "!":                  "a secret is whsec_",
		strings.Repeat(secret(32)+" ", 5): "the variable has 5 secrets",
	} {
		_, err := load(value)
		if err == nil || !strings.Contains(err.Error(), "f.toml:4: webhook[0].secret_env: HOOK: "+want) || strings.Contains(err.Error(), "+/v7") {
			t.Errorf("%q: got %v, want %s", value, err, want)
		}
	}
}
