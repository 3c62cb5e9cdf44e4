package resp

import (
	"errors"

	"limitd/limiter"
)

// calendar is RL.CLUSTER CALENDAR [offset_ms]: it shows or sets the calendar offset.
func calendar(c *client, args [][]byte) error {
	if len(args) > 3 {
		return errors.New(errArity("rl.cluster|calendar")[len("ERR "):])
	}
	name := limiter.CommandCalendarOffset
	if len(args) == 3 {
		name = limiter.CommandCalendar
	}
	call := c.call(typed)
	call.Op, call.Body = limiter.Command, &limiter.Body{Args: append([][]byte{[]byte(name)}, args[2:]...)}
	return nil
}
