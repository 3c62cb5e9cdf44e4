package clock

import (
	"sync"

	"golang.org/x/sys/unix"
)

// bootID is empty if the kernel does not report one.
var bootID = sync.OnceValue(func() string {
	id, _ := unix.Sysctl("kern.bootsessionuuid")
	return id
})
