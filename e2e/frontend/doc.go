// Package frontend tests the interfaces of a node: the command line, the protocols, TLS, the console
// and Redis tools. It needs the build tag e2e.
package frontend
