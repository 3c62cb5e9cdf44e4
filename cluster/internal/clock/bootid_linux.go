package clock

import (
	"errors"
	"os"
	"strings"
	"sync"
)

// bootID is empty where the kernel does not tell; then no clock sample outlives the
// process.
var bootID = sync.OnceValue(func() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	offsets, err := os.ReadFile("/proc/self/timens_offsets")
	if err != nil && !errors.Is(err, os.ErrNotExist) { // absent without time namespaces
		return ""
	}
	return strings.TrimSpace(string(b)) + bootOffset(string(offsets))
})

// bootOffset returns a suffix for the boot id if timens_offsets shifts the boot
// clock. Readings under different offsets are not comparable.
func bootOffset(offsets string) string {
	for line := range strings.Lines(offsets) {
		f := strings.Fields(line) // clock (Linux 5.6 gives its number), seconds, nanoseconds
		if len(f) == 3 && (f[0] == "boottime" || f[0] == "7") && (f[1] != "0" || f[2] != "0") {
			return "/" + f[1] + "/" + f[2]
		}
	}
	return ""
}
