package limiter

import (
	"encoding/binary"

	"limitd/fsm"
	"limitd/internal/auth"
)

// sender is who sent the calls of a forwarded request. They all come from one connection.
type sender struct {
	owner Owner
	user  *auth.User // set if the user is restricted and settles a hold
}

func senderOf(calls []Call) (who sender) {
	for i := 0; i < len(calls) && who.user == nil; i++ {
		switch c := &calls[i]; c.Op {
		case Exec:
			who = senderOf(c.sub())
		case Settle:
			who.user = c.Body.User
		}
		who.owner = calls[0].Owner
	}
	return who
}

func (who sender) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(who.owner))
	if who.user == nil || !who.user.Scoped() {
		return append(dst, 0)
	}
	return appendPatterns(appendPatterns(append(dst, 1), who.user.Keys), who.user.Policies)
}

func (r *frameReader) readSender() {
	r.owner = Owner(r.uvarint())
	if r.byte() == 1 {
		r.user = &auth.User{Keys: r.patterns(), Policies: r.patterns()}
	}
}

func appendPatterns(dst []byte, patterns []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(patterns)))
	for _, pattern := range patterns {
		dst = appendString(dst, pattern)
	}
	return dst
}

// patterns never returns nil, which would mean no restriction.
func (r *frameReader) patterns() []string {
	patterns := []string{}
	for _, pattern := range r.list(fsm.MaxState) {
		patterns = append(patterns, string(pattern))
	}
	return patterns
}
