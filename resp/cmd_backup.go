package resp

import (
	"io"

	"github.com/tidwall/redcon"
)

// snapshotOpen is RL.SNAPSHOT OPEN. The backup belongs to the connection.
func snapshotOpen(c *client, dst []byte, _ [][]byte) []byte {
	c.closeBackup()
	c.turn.end() // other pipelines must not wait for the disk
	b, err := c.srv.svc.OpenBackup(c.user())
	if err != nil {
		return redcon.AppendError(dst, refusal(err))
	}
	c.backup = b
	return redcon.AppendInt(dst, b.Size)
}

// snapshotRead is RL.SNAPSHOT READ.
func snapshotRead(c *client, dst []byte, _ [][]byte) []byte {
	if c.backup == nil {
		return redcon.AppendError(dst, "ERR no backup is open on this connection: send RL.SNAPSHOT OPEN first")
	}
	part := make([]byte, min(1<<20, c.srv.cfg.OutputBuffer/2))
	n, err := c.backup.Read(part)
	if err != nil {
		c.closeBackup()
		if err != io.EOF {
			return redcon.AppendError(dst, refusal(err))
		}
	}
	return redcon.AppendBulk(dst, part[:n])
}

func (c *client) closeBackup() {
	if c.backup != nil {
		c.backup.Close()
		c.backup = nil
	}
}
