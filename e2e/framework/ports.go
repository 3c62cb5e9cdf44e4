package e2e

import (
	"net"
	"strconv"
	"testing"

	"limitd/proc/ports"
)

// reservePorts reserves n ports until the test ends.
func reservePorts(t testing.TB, n int) []int {
	t.Helper()
	held := make([]int, n)
	for i := range held {
		held[i] = reserveOn(t, ports.Loopback)
	}
	return held
}

// reserveOn reserves a port on an address, or on all, until the test ends. A port that is
// free on loopback's first address need not be free on all: other tests connect from others.
func reserveOn(t testing.TB, on [4]byte) int {
	t.Helper()
	r, err := ports.Reserve(on, 0)
	if err != nil {
		t.Fatalf("reserve a port: %v", err)
	}
	t.Cleanup(r.Close)
	return r.Port
}

// reserveLocal reserves what `limitd local` takes: n ports in a row, and each of
// them + 1000 and + 2000. It returns the first.
func reserveLocal(t testing.TB, n int) int {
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

func addr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func TestReservedPortCanBeListenedOn(t *testing.T) {
	listenThrice(t, "127.0.0.1", reservePorts(t, 1)[0])
	listenThrice(t, "0.0.0.0", reserveOn(t, ports.All))
}

func listenThrice(t *testing.T, on string, port int) {
	for i := range 3 {
		ln, err := net.Listen("tcp4", net.JoinHostPort(on, strconv.Itoa(port)))
		if err != nil {
			t.Fatalf("listen for the %d. time: %v", i+1, err)
		}
		if second, err := net.Listen("tcp", addr(port)); err == nil {
			second.Close()
			t.Fatal("two listeners on one port")
		}
		c, err := net.Dial("tcp", addr(port))
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		ln.Close()
		if c, err := net.Dial("tcp", addr(port)); err == nil {
			c.Close()
			t.Fatalf("port %d answers though nobody listens", port)
		}
	}
}
