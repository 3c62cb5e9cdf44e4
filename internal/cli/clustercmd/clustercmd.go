// Package clustercmd has the subcommands that operate a cluster and its shards, and the Helm chart's checks.
package clustercmd

import "limitd/internal/cli/cmdutil"

// remote is a connection's flags, with this package's calls as its methods.
type remote struct{ cmdutil.Remote }
