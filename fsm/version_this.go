//go:build !nextformat

package fsm

const newestEntry = VersionFunctions
