//go:build !nextformat

package snapshot

const newestVersion = VersionRecords
