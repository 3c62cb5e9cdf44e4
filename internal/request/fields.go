package request

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"limitd/internal/policy"
)

// Attrs are attributes, each written name=value. They are the last arguments of a command.
type Attrs [][]byte

// AttrsOf writes attributes as arguments.
func AttrsOf(attrs []policy.Attr) Attrs {
	args := make(Attrs, len(attrs))
	for i, a := range attrs {
		args[i] = slices.Concat(a.Name, []byte("="), a.Value)
	}
	return args
}

// Parse reads and validates the attributes.
func (args Attrs) Parse() ([]policy.Attr, error) {
	attrs := make([]policy.Attr, len(args))
	for i, arg := range args {
		a, ok := policy.ParseAttr(arg)
		if !ok {
			return nil, fmt.Errorf("attribute %d is not written name=value", i+1)
		}
		attrs[i] = a
	}
	return attrs, policy.CheckAttrs(attrs)
}

// MaxNote is the longest note, in bytes.
const MaxNote = 256

// CheckNote validates a note: the reason that a person gives for a change.
func CheckNote(note string) error {
	unprintable := func(c rune) bool { return !unicode.IsGraphic(c) }
	if len(note) > MaxNote || !utf8.ValidString(note) || strings.ContainsFunc(note, unprintable) {
		return fmt.Errorf("a note is one line of at most %d bytes of printable UTF-8", MaxNote)
	}
	return nil
}
