// Package netns builds private networks from Linux namespaces, for tests that need several hosts, DNS
// or lost packets. The namespaces have no names, so concurrent tests cannot collide.
package netns
