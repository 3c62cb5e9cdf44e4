//go:build !simdisk

package logstore

import (
	"os"

	"limitd/internal/base/osutil"
)

func syncSegment(f *os.File) error { return osutil.SyncData(f) }
