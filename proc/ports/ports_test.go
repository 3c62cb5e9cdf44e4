package ports

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
)

// The test runs itself again as the second process.
func TestAReservationExcludesOtherProcesses(t *testing.T) {
	const variable = "LIMITD_TEST_RESERVED_PORT"
	if port, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		for _, on := range [][4]byte{Loopback, All} {
			if _, err := Reserve(on, port); !errors.Is(err, syscall.EADDRINUSE) {
				t.Errorf("reserve port %d of the parent on %v: %v, want EADDRINUSE", port, on, err)
			}
		}
		return
	}
	for _, on := range [][4]byte{Loopback, All} {
		r, err := Reserve(on, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		second := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		second.Env = append(os.Environ(), fmt.Sprint(variable, "=", r.Port), "GORACE=atexit_sleep_ms=0")
		if out, err := second.CombinedOutput(); err != nil {
			t.Errorf("reserved on %v: %v\n%s", on, err, out)
		}
	}
}
