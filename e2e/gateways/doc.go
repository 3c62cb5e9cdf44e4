// Package gateways runs the examples for Envoy and the forward-auth gateways. It needs the build tag
// deploy. The tag reference adds envoyproxy/ratelimit with limitd as its Redis.
package gateways
