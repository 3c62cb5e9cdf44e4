// Package backupcmd has the subcommands that back up, restore, recover and convert a node's data.
package backupcmd

import "limitd/internal/cli/cmdutil"

// remote is a connection's flags, with this package's calls as its methods.
type remote struct{ cmdutil.Remote }
