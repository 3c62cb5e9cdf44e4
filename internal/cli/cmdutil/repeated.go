package cmdutil

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var errRepeated = errors.New("takes one value, but was given several")

// selectors are the flags that say which things a command reads or changes, in whichever command they occur.
// Any other flag is a setting, whose last value counts, so that it can override one from a unit file or an alias.
var selectors = []string{
	"after", "at", "before", "db", "ended-before", "ended-from", "from", "hold", "id", "name", "over", "period",
	"policy", "since", "state", "trace",
}

// RefuseRepeats makes a second value an error for the selectors of cmd and its subcommands, unless
// they collect their values. Otherwise `--id a --id b` would act on b alone, and succeed.
func RefuseRepeats(cmd *cobra.Command) {
	if cmd.Name() == "serve" { // all its flags are settings
		return
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		_, collects := f.Value.(pflag.SliceValue)
		if slices.Contains(selectors, f.Name) && !collects {
			f.Value = &singleValue{Value: f.Value}
		}
	})
	for _, sub := range cmd.Commands() {
		RefuseRepeats(sub)
	}
}

// singleValue is a flag that can be repeated only with the same text.
type singleValue struct {
	pflag.Value
	given *string
}

func (v *singleValue) Set(text string) error {
	if v.given != nil && *v.given != text {
		return errRepeated
	}
	v.given = &text
	return v.Value.Set(text)
}
