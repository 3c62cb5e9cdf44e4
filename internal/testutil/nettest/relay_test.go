package nettest

import (
	"bufio"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
)

func TestLossyLosesOneReplyAfterTheServerHadTheCall(t *testing.T) {
	var served atomic.Int64
	lossy := Lossy{Mark: "marked", To: Start(t, func(conn net.Conn) {
		for in := bufio.NewScanner(conn); in.Scan(); {
			served.Add(1)
			fmt.Fprintln(conn, "re", in.Text())
		}
	})}
	lossy.Armed.Store(true)
	addr := Start(t, lossy.Relay)
	ask := func(conn net.Conn, line string) (string, error) {
		fmt.Fprintln(conn, line)
		return bufio.NewReader(conn).ReadString('\n')
	}
	for n, test := range []struct {
		line string
		lost bool
	}{{"other", false}, {"marked", true}, {"marked", false}} {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		got, err := ask(conn, test.line)
		if test.lost != (err != nil) || !test.lost && got != "re "+test.line+"\n" {
			t.Errorf("%d: %q is answered %q, %v", n, test.line, got, err)
		}
		conn.Close()
	}
	if n := served.Load(); n != 3 {
		t.Errorf("the server had %d calls, not 3", n)
	}
}
