package main

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var errRepeated = errors.New("takes one value, but was given several")

// refuseRepeats makes a second value an error for the flags of cmd and its subcommands. Otherwise
// `--id a --id b` would act on b alone, and succeed.
//
// Settings are exempt, so that a later flag can override one from a unit file or an alias. They are
// the flags of a server, of the connection and of the output, and timeouts.
func refuseRepeats(cmd *cobra.Command) {
	if slices.Contains([]string{"serve", "proxy", "local", "dev"}, cmd.Name()) {
		return
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		_, accumulates := f.Value.(pflag.SliceValue)
		connection := cmd.PersistentFlags().Lookup(f.Name) != nil
		setting := slices.Contains([]string{"format", "rows", "interval", "timeout"}, f.Name)
		if !accumulates && !connection && !setting && f.Value.Type() != "bool" {
			f.Value = &singleValue{Value: f.Value}
		}
	})
	for _, sub := range cmd.Commands() {
		refuseRepeats(sub)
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
