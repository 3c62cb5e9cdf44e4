package resp

import (
	"errors"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/wire"
)

// maxConfirm is the longest that WAIT and WAITAOF block, also if their timeout is 0.
const maxConfirm = 10 * time.Second

func durabilityCommands() []*command {
	args := []argument{{name: "numlocal", kind: "integer"}, {name: "numreplicas", kind: "integer"}, {name: "timeout", kind: "integer"}}
	return []*command{
		{name: "wait", arity: 3, run: wait, settles: true, flags: "blocking", args: args[1:],
			summary: "Returns how many other nodes are certain to hold what was answered on this connection."},
		{name: "waitaof", since: "0.3.0", arity: 4, run: waitAOF, settles: true, flags: "blocking", args: args,
			summary: "Returns whether the leader, and how many other nodes, are certain to have on disk what was answered on this connection."},
	}
}

// wait is WAIT numreplicas timeout. What is committed is on disk at a majority, so the answer
// is the other nodes of the smallest one, or 0.
func wait(c *client, dst []byte, args [][]byte) []byte {
	committed, err := c.confirm(args)
	if err != nil {
		return redcon.AppendError(dst, err.Error())
	}
	return redcon.AppendInt(dst, committed*int64(c.srv.svc.Status().Voters/2))
}

// waitAOF is WAITAOF numlocal numreplicas timeout.
func waitAOF(c *client, dst []byte, args [][]byte) []byte {
	committed, err := c.confirm(args)
	if err != nil {
		return redcon.AppendError(dst, err.Error())
	}
	dst = redcon.AppendInt(redcon.AppendArray(dst, 2), committed)
	return redcon.AppendInt(dst, committed*int64(c.srv.svc.Status().Voters/2))
}

// confirm reads counts and a timeout. It returns 1 once the connection's writes are committed,
// and 0 if any may be lost.
//
// WAIT and WAITAOF keep working when the proxy moves a connection to another node. A loss is reported
// once. A write is reported as possibly lost if it got -INDOUBT, or went unconfirmed through more
// than 64 changes of leader. Neither command blocks for more than 10 s, even with a timeout of 0.
func (c *client) confirm(args [][]byte) (int64, error) {
	for _, count := range args[1 : len(args)-1] {
		if _, ok := wire.ParseInt(count); !ok {
			return 0, errors.New(errInteger)
		}
	}
	d := maxConfirm
	switch ms, ok := wire.ParseInt(args[len(args)-1]); {
	case !ok:
		return 0, errors.New("ERR timeout is not an integer or out of range")
	case ms < 0:
		return 0, errors.New("ERR timeout is negative")
	case ms > 0 && ms < d.Milliseconds():
		d = time.Duration(ms) * time.Millisecond
	}
	c.permit.release()
	return int64(oneIf(c.srv.svc.Confirm(&c.receipts, d))), nil
}
