package mirror

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"limitd/internal/proxy/mirror/board"
	"limitd/internal/wire"
	"limitd/resp"
)

// offer is the commands that both stores have. A library asks for a command once, and goes on using it after a switch.
type offer struct{ names atomic.Pointer[[]string] }

// assume leaves out what many Redis servers lack, until this one has been asked.
func (o *offer) assume() {
	names := slices.DeleteFunc(resp.CommandNames(), func(name string) bool { return name == "increx" || strings.Contains(name, ".") })
	o.names.Store(&names)
}

func (o *offer) learn(ctx context.Context, b board.Board) {
	if names, _ := b.Known(ctx, resp.CommandNames()); len(names) > 0 {
		o.names.Store(&names)
	}
}

// restrict makes COMMAND, COMMAND INFO or COMMAND DOCS ask only for what is on offer.
func (o *offer) restrict(c *command) {
	args := []string{"COMMAND", "info"}
	if len(c.args) > 1 {
		args[1] = wire.Lowered(c.args[1])
	}
	if args[1] != "info" && args[1] != "docs" {
		return
	}
	names := *o.names.Load()
	if len(c.args) <= 2 {
		c.raw = newCommand(append(args, names...)...).raw
		return
	}
	for _, arg := range c.args[2:] {
		name := wire.Lowered(arg)
		if container, _, _ := strings.Cut(name, "|"); !slices.Contains(names, container) {
			name = "none"
		}
		args = append(args, name)
	}
	c.raw = newCommand(args...).raw
}
