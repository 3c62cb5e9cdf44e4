package resp

import (
	"cmp"
	"strings"
)

// CommandDoc describes a command or a subcommand, for docs/commands.md.
type CommandDoc struct {
	Group, Name, Summary string
	Arguments            []string
}

// CommandDocs describes the commands of the client listener, without each container's HELP.
func CommandDocs() (all []CommandDoc) {
	t := newTable(false)
	for _, cmd := range t.all {
		isContainer := cmd.subs != nil && cmd.run == nil && cmd.ask == nil
		if isContainer || cmd == t.sentinel || cmd.sub() == "help" {
			continue
		}
		doc := CommandDoc{Group: cmd.group, Name: strings.ReplaceAll(cmd.upper, "|", " "), Summary: cmd.summary}
		for _, a := range cmd.args {
			doc.Arguments = append(doc.Arguments, a.syntax())
		}
		all = append(all, doc)
	}
	return all
}

// syntax is the argument as the manual writes it.
func (a *argument) syntax() string {
	var parts []string
	for _, o := range a.oneOf {
		parts = append(parts, o.syntax())
	}
	s := cmp.Or(a.value, a.name)
	switch {
	case a.kind == "pure-token":
		s = ""
	case a.kind == "block":
		s = strings.Join(parts, " ")
	case parts != nil && a.optional:
		s = strings.Join(parts, " | ")
	case parts != nil:
		s = "(" + strings.Join(parts, " | ") + ")"
	}
	if a.multiple && a.kind == "block" {
		s = "(" + s + ")"
	}
	if a.multiple {
		s += " ..."
	}
	s = strings.TrimSpace(a.token + " " + s)
	if a.optional {
		return "[" + s + "]"
	}
	return s
}
