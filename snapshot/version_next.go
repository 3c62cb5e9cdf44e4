//go:build nextformat

package snapshot

// Tests use this build to stand in for the next release. No real release has this version, and its
// layout is that of version 1.
const newestVersion = 3
