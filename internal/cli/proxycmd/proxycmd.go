// Package proxycmd has `limitd proxy`, and the subcommands that move an application from Redis.
package proxycmd

import "limitd/internal/cli/cmdutil"

// remote is a connection's flags, with this package's calls as its methods.
type remote struct{ cmdutil.Remote }
