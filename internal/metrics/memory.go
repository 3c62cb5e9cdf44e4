package metrics

import (
	"os"
	"runtime/metrics"
	"strconv"
	"strings"
	"syscall"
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
	if b, err := os.ReadFile("/proc/self/statm"); err == nil {
		if f := strings.Fields(string(b)); len(f) > 1 {
			pages, _ := strconv.ParseInt(f[1], 10, 64)
			m.RSS = pages * int64(os.Getpagesize())
		}
	}
	var ru syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &ru) == nil {
		m.Peak = int64(ru.Maxrss) << 10
	}
	return m
}
