// Package envoy runs Envoy and a cluster on the ports of examples/gateways, in an isolated network.
package envoy
