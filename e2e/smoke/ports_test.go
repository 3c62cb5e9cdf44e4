package smoke

import (
	"net"
	"strconv"
	"testing"

	"limitd/e2e/framework"
	"limitd/proc/ports"
)

func TestReservedPortCanBeListenedOn(t *testing.T) {
	listenThrice(t, "127.0.0.1", framework.ReservePorts(t, 1)[0])
	listenThrice(t, "0.0.0.0", framework.ReservePortOn(t, ports.All))
}

func listenThrice(t *testing.T, on string, port int) {
	for i := range 3 {
		ln, err := net.Listen("tcp4", net.JoinHostPort(on, strconv.Itoa(port)))
		if err != nil {
			t.Fatalf("listen for the %d. time: %v", i+1, err)
		}
		if second, err := net.Listen("tcp", framework.Addr(port)); err == nil {
			second.Close()
			t.Fatal("two listeners on one port")
		}
		c, err := net.Dial("tcp", framework.Addr(port))
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		ln.Close()
		if c, err := net.Dial("tcp", framework.Addr(port)); err == nil {
			c.Close()
			t.Fatalf("port %d answers though nobody listens", port)
		}
	}
}
