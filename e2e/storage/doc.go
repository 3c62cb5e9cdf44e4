// Package storage tests backups, damaged files, resource limits, and disks that lose power, hang, fill
// up and fail. It needs the build tag e2e.
package storage
