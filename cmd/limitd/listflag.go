package main

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// listFlag is a string flag with items that are separated by commas. Repeating it adds items, and
// an empty value removes the earlier ones.
type listFlag struct{ pflag.Value }

func (l listFlag) Set(text string) error {
	if text == "" || l.String() == "" {
		return l.Value.Set(text)
	}
	items := strings.Split(l.String(), ",")
	for item := range strings.SplitSeq(text, ",") {
		if !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	return l.Value.Set(strings.Join(items, ","))
}
