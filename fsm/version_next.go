//go:build nextformat

package fsm

// A version that no release has, with the body of version 3: what tests take for
// the release after this one.
const newestEntry = VersionFunctions + 1
