package config

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"limitd/internal/policy"
	"limitd/internal/webhook"
	"limitd/limiter"
)

// Webhook is one [[webhook]]: a receiver to which the leader posts events.
type Webhook struct {
	Name      string   `toml:"name"` // its cursor is stored under this
	URL       string   `toml:"url"`
	SecretEnv string   `toml:"secret_env"` // name of a variable
	Events    []string `toml:"events"`     // none: all types
	Policies  []string `toml:"policies"`   // none: all policies

	keys [][]byte // from SecretEnv
}

const (
	maxWebhookURL      = 2048
	maxWebhookPolicies = 256
)

var (
	webhookName  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$`)
	variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,127}$`)
)

// validateWebhooks quotes neither a URL nor secret_env, where a secret may have been pasted.
func (c *Config) validateWebhooks(es *KeyErrors) {
	if len(c.Webhooks) > limiter.MaxWebhooks {
		es.add(fmt.Sprintf("webhook[%d]", limiter.MaxWebhooks), "%d webhooks are listed: at most %d are allowed", len(c.Webhooks), limiter.MaxWebhooks)
		return
	}
	for i, w := range c.Webhooks {
		key := func(name string) string { return fmt.Sprintf("webhook[%d].%s", i, name) }
		first := slices.IndexFunc(c.Webhooks, func(other Webhook) bool { return other.Name == w.Name })
		switch {
		case !webhookName.MatchString(w.Name):
			es.add(key("name"), "%.80q is not a valid name: use 1 to 64 letters, digits, '-' and '_', beginning with a letter or digit", w.Name)
		case first < i:
			es.add(key("name"), "%q is already used by webhook[%d]", w.Name, first)
		}
		checkWebhookURL(es, key("url"), w.URL)
		switch {
		case w.SecretEnv == "":
			es.add(key("secret_env"), "is missing: name the environment variable that holds the secret")
		case !variableName.MatchString(w.SecretEnv) || strings.HasPrefix(w.SecretEnv, "whsec_"):
			es.add(key("secret_env"), `is not the name of a variable: write a name such as "WEBHOOK_SECRET", and put the secret in that variable`)
		}
		checkFilter(es, key("events"), w.Events, len(webhook.EventTypes), func(kind string) bool { return slices.Contains(webhook.EventTypes, kind) },
			"is not a type of event: use "+strings.Join(webhook.EventTypes, ", "))
		checkFilter(es, key("policies"), w.Policies, maxWebhookPolicies, policy.ValidName,
			"is not the name of a policy: list exact names, or omit the key for all")
	}
}

func checkWebhookURL(es *KeyErrors, key, text string) {
	u, err := url.Parse(text)
	switch {
	case text == "":
		es.add(key, "is missing: set the receiver's http:// or https:// address")
	case len(text) > maxWebhookURL:
		es.add(key, "is longer than %d bytes", maxWebhookURL)
	case strings.Contains(text, "${"):
		es.add(key, "contains ${, but variables are not expanded: write the address itself")
	case strings.ContainsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) }):
		es.add(key, "contains a space or an invisible character: remove or percent-encode it")
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		es.add(key, `is not an http:// or https:// address, such as "https://billing.example.com/limitd"`)
	case strings.Contains(text, "#"):
		es.add(key, "contains #, after which nothing would be sent: remove it, or write %%23")
	case u.Port() != "":
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil || port == 0 {
			es.add(key, "needs a port from 1 to 65535")
		}
	}
}

// checkFilter validates a list that selects everything when it is omitted.
func checkFilter(es *KeyErrors, key string, items []string, most int, valid func(string) bool, advice string) {
	switch {
	case items != nil && len(items) == 0:
		es.add(key, "the list is empty: omit the key to select all")
	case len(items) > most:
		es.add(key, "%d items are listed: at most %d are allowed", len(items), most)
	default:
		for _, item := range items {
			if !valid(item) {
				es.add(key, "%.80q %s", item, advice)
			}
		}
	}
}

func (c *Config) readWebhookSecrets(getenv func(string) string, es *KeyErrors) {
	for i := range c.Webhooks {
		w := &c.Webhooks[i]
		keys, err := webhook.ParseSecrets(getenv(w.SecretEnv))
		if err != nil {
			es.add(fmt.Sprintf("webhook[%d].secret_env", i), "%s: %v", w.SecretEnv, err)
		}
		w.keys = keys
	}
}

// Hooks returns the webhooks of a configuration from [Source.Load], with their secrets.
func (c *Config) Hooks() (hooks []webhook.Hook) {
	for _, w := range c.Webhooks {
		hooks = append(hooks, webhook.Hook{Name: w.Name, URL: w.URL, Keys: w.keys, Events: w.Events, Policies: w.Policies})
	}
	return hooks
}
