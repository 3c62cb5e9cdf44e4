// Package wiretest holds inputs shared by the tests of the parser and the server.
package wiretest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// Killers have killed or stopped servers of this protocol.
var Killers = []string{
	"*1\r\n$9223372036854775807\r\n",
	"*9000000000000000000\r\n",
	"*1\r\n$-9223372036854775808\r\n",
	"*-9223372036854775808\r\n",
	strings.Repeat("*1\r\n", 1000),
	strings.Repeat("*-1\r\n", 500) + "PING\r\n",
	"*3\r\n$-1\r\n$-1\r\n$-1\r\n",
	"ECHO " + strings.Repeat("\"a\"'", 300) + "\r\n",
	"ECHO \"" + strings.Repeat("\\x41", 300) + "\"\r\n",
	"*500\r\n$6\r\nEXISTS\r\n" + strings.Repeat("$0\r\n\r\n", 499),
	strings.Repeat("A\n", 500),
	strings.Repeat("\n", 2000),
	strings.Repeat("a ", 1025) + "\r\n",
	"CLIENT TRACKING ON BCAST PREFIX a PREFIX b\r\nHELLO 3\r\nEXISTS a b c\r\nSUBSCRIBE a a a\r\nUNSUBSCRIBE\r\n",
	"SUBSCRIBE " + strings.Repeat("a ", 500) + "\r\n",
	"SUBSCRIBE " + strings.Join(Repeated(200), " ") + "\r\n",
	"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
	"COMMAND GETKEYS RL.TAKEALL 99999999999 a 1/1s\r\n",
}

// Pieces cuts b: how is a length for all, or above 127 the seed of lengths.
func Pieces(b []byte, how uint8) (list [][]byte) {
	r := rand.New(rand.NewPCG(uint64(how), 0))
	for len(b) > 0 {
		n := int(how) + 1
		if how > 127 {
			n = 1 + r.IntN(1<<r.IntN(12))
		}
		n = min(n, len(b))
		list = append(list, b[:n:n])
		b = b[n:]
	}
	return list
}

// AddKillers seeds a fuzz target.
func AddKillers(f *testing.F) {
	for _, in := range Killers {
		f.Add([]byte(in), uint8(0))
		f.Add([]byte(in), uint8(200))
	}
}

// Repeated is n arguments.
func Repeated(n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprint("a", i))
	}
	return list
}
