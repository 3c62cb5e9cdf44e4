package resp

import (
	"errors"
	"reflect"
	"strings"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

// The commands that take back a wrong charge, and erase a caller.

func correctionCommands() []*command {
	return []*command{
		operation{"rl.adjust", []string{"policy", "rule"}, true, []string{"!UNITS units", "!ID token", "PERIOD date", "NOTE text"}, auth.MayAct,
			"Adds units to a caller's total, or takes them off.", adjust}.command().addedIn("0.4.0"),
		operation{"rl.purge", []string{"policy", "?rule"}, true, []string{"BEFORE date", "CONFIRM yes", "CURSOR cursor", "NOTE text"}, auth.MayPolicy,
			"Counts or removes the counters, totals, credits and overrides of a caller, a rule or a policy.", purge}.command().addedIn("0.4.0"),
	}
}

// refund gathers the refund of a check, in place of the check.
func (c *client) refund(body *limiter.Body, o *syntax.Options) error {
	body.Hold = limiter.Hold{Name: o.Hold, TTL: o.TTL}
	call, err := c.srv.svc.RefundCall(&limiter.Call{Op: limiter.Check, ID: o.ID, Peek: o.Has(syntax.Peek), Body: body})
	if err != nil {
		return err
	}
	return c.gather(typed, call)
}

func adjust(c *client, dst []byte, q *operands) ([]byte, error) {
	units, _ := wire.ParseInt([]byte(q.options["UNITS"])) // the engine refuses 0
	done, err := c.srv.svc.Adjust(c.user(), q.caller(), units, q.options["ID"], q.options["PERIOD"], q.options["NOTE"])
	return c.p().appendValue(dst, reflect.ValueOf(done)), err
}

func purge(c *client, dst []byte, q *operands) ([]byte, error) {
	confirm, confirmed := q.options["CONFIRM"]
	if confirmed && !strings.EqualFold(confirm, "yes") {
		return nil, errors.New("to purge, write CONFIRM yes; without it, the command only counts")
	}
	request := service.PurgeRequest{Caller: q.caller(), Before: q.options["BEFORE"], Note: q.options["NOTE"], Confirm: confirmed, Cursor: uint64(q.number("CURSOR"))}
	if q.err != nil {
		return nil, q.err
	}
	done, err := c.srv.svc.Purge(c.user(), request)
	return c.p().appendValue(dst, reflect.ValueOf(done)), err
}
