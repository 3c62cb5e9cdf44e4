package main

import (
	"errors"
	"fmt"
	"limitd/internal/client"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var flagTypes = map[string]string{
	"bool":          "true or false",
	"duration":      "a duration such as 30s or 5m",
	"durationSlice": "durations such as 80ms,160ms",
	"int":           "a whole number",
	"int64":         "a whole number",
	"uint64":        "a whole number, 0 or more",
}

// flagError replaces the parser's error for an invalid value with what the flag expects.
func flagError(_ *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedShortnames() != "" {
		return fmt.Errorf("unknown shorthand flag: -%s", unknown.GetSpecifiedName()) // the rest may be a password
	}
	var bad *pflag.InvalidValueError
	if !errors.As(err, &bad) {
		return err
	}
	if errors.Is(err, errRepeated) {
		return fmt.Errorf("--%s %w; run the command once for each", bad.GetFlag().Name, errRepeated)
	}
	reason := "expected " + flagTypes[bad.GetFlag().Value.Type()]
	if errors.Is(err, strconv.ErrRange) {
		reason = "out of range"
	}
	return fmt.Errorf("invalid value %.64q for --%s: %s", client.Redact(bad.GetValue()), bad.GetFlag().Name, reason)
}

// withUsage makes a check of the argument count report the command's usage line.
func withUsage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) != nil {
			return fmt.Errorf("wrong number of arguments; usage: %s", cmd.UseLine())
		}
		return nil
	}
}
