//go:build !simdisk

package logstore

import (
	"os"

	"limitd/internal/osutil"
)

func syncSegment(f *os.File) error { return osutil.SyncData(f) }
