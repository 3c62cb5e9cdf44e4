package framework

import (
	"net"
	"strconv"
	"testing"

	"limitd/proc/ports"
)

// ReservePorts reserves n loopback ports until the test ends. A node can listen on them, but the
// kernel gives them to no other test, even in another process.
func ReservePorts(t testing.TB, n int) []int {
	t.Helper()
	held := make([]int, n)
	for i := range held {
		held[i] = ReservePortOn(t, ports.Loopback)
	}
	return held
}

// ReservePortOn reserves a port on one address, or on ports.All, until the test ends. A port that is
// free on 127.0.0.1 may be in use on another loopback address.
func ReservePortOn(t testing.TB, on [4]byte) int {
	t.Helper()
	r, err := ports.Reserve(on, 0)
	if err != nil {
		t.Fatalf("reserve a port: %v", err)
	}
	t.Cleanup(r.Close)
	return r.Port
}

// ReserveLocal reserves the ports of `limitd local`: n consecutive ports, and those 1000 and 2000
// above them. It returns the first.
func ReserveLocal(t testing.TB, n int) int {
	t.Helper()
	for range 200 {
		first, err := ports.Reserve(ports.Loopback, 0)
		if err != nil {
			t.Fatalf("reserve a port: %v", err)
		}
		held := []ports.Reservation{first}
		for i := 0; i < n && err == nil; i++ {
			for _, port := range []int{first.Port + i, first.Port + i + 1000, first.Port + i + 2000} {
				if port == first.Port {
					continue
				}
				var r ports.Reservation
				if r, err = ports.Reserve(ports.Loopback, port); err != nil {
					break
				}
				held = append(held, r)
			}
		}
		for _, r := range held {
			if err == nil {
				t.Cleanup(r.Close)
			} else {
				r.Close()
			}
		}
		if err == nil {
			return first.Port
		}
	}
	t.Fatal("no free ports in a row")
	return 0
}

// Addr returns the address of a port on 127.0.0.1.
func Addr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
