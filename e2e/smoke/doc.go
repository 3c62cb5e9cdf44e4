// Package smoke has the quick tests of the binary that `make test` runs: a node starts, keeps its
// count through a kill, and runs the example configuration.
package smoke
