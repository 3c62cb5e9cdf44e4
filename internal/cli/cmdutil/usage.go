package cmdutil

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"limitd/internal/client"
)

// FlagTypes says what a flag of each type expects.
var FlagTypes = map[string]string{
	"bool":          "true or false",
	"duration":      "a duration such as 30s or 5m",
	"durationSlice": "durations such as 80ms,160ms",
	"int":           "a whole number",
	"int64":         "a whole number",
	"uint64":        "a whole number, 0 or more",
}

// FlagError replaces the parser's error for an invalid value with what the flag expects.
func FlagError(_ *cobra.Command, err error) error {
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
	reason := "expected " + FlagTypes[bad.GetFlag().Value.Type()]
	if errors.Is(err, strconv.ErrRange) {
		reason = "out of range"
	}
	return fmt.Errorf("invalid value %.64q for --%s: %s", client.Redact(bad.GetValue()), bad.GetFlag().Name, reason)
}

// WithUsage makes a check of the argument count report the command's usage line.
func WithUsage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) != nil {
			return fmt.Errorf("wrong number of arguments; usage: %s", cmd.UseLine())
		}
		return nil
	}
}

// ErrDenied ends a command with exit code 1. It stands for a negative answer, which the command
// has already printed.
var ErrDenied = errors.New("denied")

// ShowHelp is the RunE of a command that only has subcommands. Without one, cobra.NoArgs
// would not refuse an unknown subcommand.
func ShowHelp(cmd *cobra.Command, _ []string) error { return cmd.Help() }
