// Package membership tests how a cluster is created, grown, shrunk and recovered. It needs the build
// tag e2e.
package membership
