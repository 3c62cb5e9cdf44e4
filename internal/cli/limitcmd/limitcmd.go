// Package limitcmd has the subcommands that try limits, manage policies and callers, and watch the traffic.
package limitcmd

import (
	"time"

	"limitd/internal/cli/cmdutil"
)

// remote is a connection's flags, with this package's calls as its methods.
type remote struct {
	cmdutil.Remote
	wait time.Duration // for which a decision may block
}
