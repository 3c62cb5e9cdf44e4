package resp

import (
	"encoding/json"
	"errors"

	"github.com/tidwall/redcon"

	"limitd/limiter"
)

// overview is RL.OVERVIEW [policy].
func overview(c *client, dst []byte, args [][]byte) ([]byte, error) {
	name := ""
	if len(args) > 2 {
		return nil, errors.New("too many arguments: use RL.OVERVIEW [policy]")
	} else if len(args) == 2 {
		name = string(args[1])
	}
	o, err := c.srv.svc.Overview(c.user(), name, uint8(c.db.Load()))
	if err != nil {
		return nil, err
	}
	for i := range o.Nodes {
		o.Nodes[i].History = limiter.History{}
	}
	text, err := json.Marshal(o)
	return redcon.AppendBulk(dst, text), err
}
