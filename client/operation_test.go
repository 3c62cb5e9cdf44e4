package client

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// lostReplies runs each RL command to its end, and loses the reply.
type lostReplies struct {
	afterCall
	sent *int
}

func (l lostReplies) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if strings.HasPrefix(cmd.Name(), "rl.") {
			*l.sent++
			err = io.ErrUnexpectedEOF
			cmd.SetErr(err)
		}
		return err
	}
}

// A repeat could undo what another client has changed in between.
func TestAChangeIsNotRepeatedAfterALostReply(t *testing.T) {
	r, ctx, sent := newRig(t, Options{}), t.Context(), 0
	must(r.do(ctx, false, "RL.POLICY", "SET", `policy.api = { refunds = true, rule = [{ name = "quota", by = "user", limits = "fixed:10/month" }] }`))
	who := Caller{Policy: "api", Rule: "quota", Attrs: Attrs{"user": "ann"}}
	r.nodes[0].pool.Load().AddHook(lostReplies{sent: &sent})
	is(t, errorOf(r.Ban(ctx, "api", "user", "ann", 0, "")), ErrInDoubt)
	is(t, errorOf(r.Unban(ctx, "api", "user", "ann", "")), ErrInDoubt)
	is(t, errorOf(r.SetOverride(ctx, who, []string{"unlimited"}, Never, "")), ErrInDoubt)
	is(t, errorOf(r.DeleteOverride(ctx, who, "")), ErrInDoubt)
	is(t, errorOf(r.RevokeCredits(ctx, who, "pay", "")), ErrInDoubt)
	equal(t, sent, 5)
}
