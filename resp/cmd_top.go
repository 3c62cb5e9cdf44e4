package resp

import (
	"errors"
	"fmt"

	"github.com/tidwall/redcon"

	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

// top is RL.TOP [policy] [COUNT n].
func top(c *client, dst []byte, args [][]byte) ([]byte, error) {
	name, count, rest := "", int64(10), args[1:]
	if len(rest)%2 == 1 {
		name, rest = string(rest[0]), rest[1:]
	}
	if len(rest) == 2 && wire.Is(rest[0], "count") {
		var err error
		if count, err = syntax.Integer("COUNT", rest[1]); err != nil {
			return nil, err
		}
	} else if len(rest) > 0 {
		return nil, fmt.Errorf("unexpected %s: use RL.TOP [policy] [COUNT n]", syntax.Quoted(rest[0]))
	}
	report, err := c.srv.svc.Report(c.user(), name, uint8(c.db.Load()), count, false)
	dst = redcon.AppendArray(dst, len(report.Top))
	for _, d := range report.Top {
		dst = appendIntPair(appendPair(c.p().mapOf(dst, 5), "key", d.Text()), "denied", d.Count)
		dst = appendPair(appendPair(appendPair(dst, "policy", d.Policy), "rule", d.Rule), "mode", d.Mode.String())
	}
	return dst, err
}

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
	return appendAsJSON(dst, o, nil)
}
