package metrics

import (
	"runtime/metrics"
	"syscall"

	"limitd/internal/base/osutil"
)

// Memory of the process, in bytes.
type Memory struct {
	Used, RSS, Peak int64
	Allocs          uint64 // objects allocated since the start
}

// ReadMemory asks the runtime for the heap, and the kernel for what is resident.
func ReadMemory() Memory {
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/allocs:objects"}}
	metrics.Read(heap)
	m := Memory{Used: int64(heap[0].Value.Uint64()), Allocs: heap[1].Value.Uint64()}
	m.RSS = osutil.ResidentMemory()
	var ru syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &ru) == nil {
		m.Peak = int64(ru.Maxrss) * osutil.MaxRSSUnit
	}
	return m
}
