// Package manual checks the documentation. The tests without a build tag compare its links, tables and
// examples with the repository. Those with the tag e2e run its commands and code against real nodes.
package manual
