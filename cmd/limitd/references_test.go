package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"limitd/internal/api/prom"
	"limitd/internal/base/schema"
	"limitd/internal/cli/clustercmd"
	"limitd/internal/client"
	"limitd/internal/config"
	"limitd/internal/policy"
	"limitd/internal/proxy"
	"limitd/internal/proxy/mirror"
	"limitd/internal/testutil/testenv"
	"limitd/resp"
)

// TestReferences generates each reference page from its marker to its end. `make references` writes them.
func TestReferences(t *testing.T) {
	const marker = "<!-- generated -->\n"
	for name, generate := range map[string]func(*reference){
		"cli":              (*reference).commandLine,
		"commands":         (*reference).commands,
		"configuration":    (*reference).configuration,
		"metrics":          (*reference).metrics,
		"policy-reference": (*reference).policies,
	} {
		t.Run(name, func(t *testing.T) {
			file := "../../docs/" + name + ".md"
			text := testenv.ReadFile(t, file)
			handwritten, _, _ := strings.Cut(text, marker)
			r := &reference{t: t}
			generate(r)
			compare(t, file, text, handwritten+marker+"<!-- To change the rest of this page, edit the code and run `make references`. -->\n"+r.text.String())
		})
	}
}

// reference is the generated part of a page.
type reference struct {
	t    *testing.T
	text strings.Builder
}

func (r *reference) block(format string, args ...any) {
	fmt.Fprintf(&r.text, "\n"+format+"\n", args...)
}

// entry begins an item. Its description is plain text, in which indented paragraphs keep their layout.
func (r *reference) entry(name, description string) {
	if description == "" {
		r.t.Errorf("%s has no description", name)
	}
	r.block("### `%s`", name)
	for paragraph := range strings.SplitSeq(strings.TrimSpace(description), "\n\n") {
		if strings.Contains("\n"+paragraph, "\n ") {
			r.block("```text\n%s\n```", paragraph)
		} else {
			r.block("%s", markdown(paragraph))
		}
	}
}

// facts writes a list from pairs of a label and values, and skips the labels without any.
func (r *reference) facts(all ...fact) {
	var lines []string
	for _, f := range all {
		values := slices.DeleteFunc(slices.Clone(f.values), func(v string) bool { return v == "" })
		if len(values) > 0 {
			lines = append(lines, "- "+f.label+": `"+strings.Join(values, "`, `")+"`")
		}
	}
	if lines != nil {
		r.block("%s", strings.Join(lines, "\n"))
	}
}

type fact struct {
	label  string
	values []string
}

var markup = regexp.MustCompile("`[^`]*`|" + `docs/[\w-]+\.md(#[\w-]+)?|--\w[\w-]*|[*<]`)

// markdown links the pages that a text names, sets flags as code, and escapes what would be markup.
func markdown(text string) string {
	return markup.ReplaceAllStringFunc(text, func(s string) string {
		switch s[0] {
		case '`':
			return s
		case '-':
			return "`" + s + "`"
		case 'd':
			target := strings.TrimPrefix(s, "docs/")
			page, section, _ := strings.Cut(target, "#")
			return "[" + cmp.Or(strings.ReplaceAll(section, "-", " "), page) + "](" + target + ")"
		}
		return `\` + s
	})
}

func (r *reference) commandLine() {
	root := newRoot()
	root.InitDefaultCompletionCmd()
	connection := pflag.NewFlagSet("", pflag.PanicOnError)
	clustercmd.NewCluster().PersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "json" {
			connection.AddFlag(f)
		}
	})
	r.block("## Connection flags")
	r.flags(connection, func(*pflag.Flag) bool { return false })
	for _, group := range append(root.Groups(), &cobra.Group{}) {
		r.block("## %s", cmp.Or(group.ID, "Other subcommands"))
		for _, c := range root.Commands() {
			if c.GroupID == group.ID {
				r.subcommand(c, connection)
			}
		}
	}
}

func (r *reference) subcommand(c *cobra.Command, connection *pflag.FlagSet) {
	if c.Hidden {
		return
	}
	r.entry(c.CommandPath(), cmp.Or(c.Long, c.Short+"."))
	if c.Name() == "completion" { // its subcommands have cobra's own help
		r.block("```text\nlimitd completion bash|zsh|fish|powershell\n```")
		return
	}
	if !c.HasSubCommands() {
		c.Flags().AddFlagSet(c.InheritedFlags())
		r.block("```text\n%s\n```", c.UseLine())
		connects := c.Flag("password") != nil
		r.flags(c.Flags(), func(f *pflag.Flag) bool {
			common := connection.Lookup(f.Name)
			return connects && common != nil && common.Usage == f.Usage
		})
		if connects {
			r.block("It takes the [connection flags](#connection-flags).")
		}
	}
	if c.Example != "" {
		r.block("Examples:\n\n```sh%s\n```", strings.ReplaceAll("\n"+c.Example, "\n  ", "\n"))
	}
	for _, sub := range c.Commands() {
		r.subcommand(sub, connection)
	}
}

func (r *reference) flags(all *pflag.FlagSet, skip func(*pflag.Flag) bool) {
	var lines []string
	all.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || skip(f) {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			usage += " (default `" + f.DefValue + "`)"
		}
		lines = append(lines, "- `"+name+"`: "+markdown(usage))
	})
	if lines != nil {
		r.block("%s", strings.Join(lines, "\n"))
	}
}

func (r *reference) commands() {
	var groups []string
	byGroup := map[string][]resp.CommandDoc{}
	for _, c := range resp.CommandDocs() {
		if byGroup[c.Group] == nil {
			groups = append(groups, c.Group)
		}
		byGroup[c.Group] = append(byGroup[c.Group], c)
	}
	for _, group := range groups {
		r.block("## Syntax: %s", group)
		for _, c := range byGroup[group] {
			r.entry(c.Name, c.Summary)
			syntax := strings.Join(append([]string{c.Name}, c.Arguments...), " ")
			r.block("```text\n%s\n```", syntax)
		}
	}
}

// itemOf returns the schema of an array's items, or else s.
func itemOf(s schema.Schema) schema.Schema {
	if item, isArray := s["items"].(schema.Schema); isArray {
		return item
	}
	return s
}

func keysOf(table schema.Schema) map[string]schema.Schema {
	keys, _ := itemOf(table)["properties"].(map[string]schema.Schema)
	return keys
}

// keys writes an entry for each key of a table and of the tables in it, except for those in skip.
func (r *reference) keys(prefix string, table schema.Schema, settings map[string][]string, skip ...string) {
	required, _ := itemOf(table)["required"].([]string)
	for _, name := range slices.Sorted(maps.Keys(keysOf(table))) {
		if slices.Contains(skip, name) {
			continue
		}
		key := keysOf(table)[name]
		description, _ := key["description"].(string)
		if slices.Contains(required, name) {
			description = "Required. " + description
		}
		r.entry(prefix+name, description)
		var def []byte
		if key["default"] != nil {
			def, _ = json.Marshal(key["default"])
		}
		kind, _ := key["type"].(string)
		choices, _ := itemOf(key)["enum"].([]string)
		r.facts(fact{"Type", []string{strings.Replace(kind, "object", "table", 1)}}, fact{"Values", choices},
			fact{"Default", []string{string(def)}}, fact{"Also set by", settings[prefix+name]})
		r.keys(prefix+name+".", key, settings)
	}
}

func (r *reference) configuration() {
	settings := map[string][]string{}
	for _, s := range config.Settings() {
		settings[s.Key] = s.Variables()
		if s.Flag != "" {
			settings[s.Key] = append([]string{"--" + s.Flag}, s.Variables()...)
		}
	}
	root := config.Schema()
	var tables []string
	for _, title := range []string{"Nodes", "Users", "Peers", "TLS", "Limits", "RESP", "HTTP", "Webhooks", "Raft", "Log", "Process", "Cluster"} {
		name := strings.ToLower(title)
		if keysOf(root)[name] == nil { // an array of tables
			name = strings.TrimSuffix(name, "s")
		}
		tables = append(tables, name)
		table := keysOf(root)[name]
		r.block("## %s\n\n%s", title, markdown(table["description"].(string)))
		r.keys(name+".", table, settings)
	}
	r.block("## Top-level keys\n\nThese keys must precede all tables.")
	r.keys("", root, settings, tables...)
}

func (r *reference) policies() {
	one := keysOf(policy.Schema())["policy"]["additionalProperties"].(schema.Schema)
	r.block("## Policy keys")
	r.keys("", one, nil, "rule")
	r.block("## Rule keys")
	r.keys("", keysOf(one)["rule"], nil)
}

func (r *reference) metrics() {
	topic := ""
	for _, d := range append(prom.Descriptors(), proxyDescriptors(r.t)...) {
		if d.Topic != topic {
			topic = d.Topic
			r.block("## %s", topic)
		}
		r.entry(d.Name, d.Help)
		r.facts(fact{"Type", []string{d.Type}}, fact{"Labels", d.Labels})
	}
}

// proxyDescriptors scrapes a proxy and a mirror that are never started.
func proxyDescriptors(t *testing.T) (all []prom.Descriptor) {
	cfg := proxy.DefaultConfig()
	cfg.Targets = func() ([]client.Target, error) { return nil, nil }
	p, err := proxy.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(append(new(mirror.Mirror).Metrics(), p.Metrics())...)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		d := prom.Descriptor{Topic: "The proxy", Name: f.GetName(), Type: strings.ToLower(f.GetType().String()), Help: f.GetHelp()}
		for _, label := range f.Metric[0].Label {
			d.Labels = append(d.Labels, label.GetName())
		}
		all = append(all, d)
	}
	return all
}
