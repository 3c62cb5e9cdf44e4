package request

import "strings"

// These phrases separate the parts of an [OverrideReply]. Caution also precedes a warning on a ban.
const (
	NoEffect = ", but it has no effect while "
	Drops    = ", and it drops "
	Caution  = "; note that "
)

// OverrideReply is the status with which the leader accepts an override: OK, followed by any
// warnings. Clients and nodes of earlier releases read it as text, so its wording is fixed.
type OverrideReply struct {
	NoEffectWhile string // why it limits no call
	Drops         string // the limits that no longer apply; left out if it has no effect
	Caution       string // how a value was read, if it seems to mean something else
}

func (r OverrideReply) String() string {
	text := "OK"
	if r.NoEffectWhile != "" {
		text += NoEffect + r.NoEffectWhile
	} else if r.Drops != "" {
		text += Drops + r.Drops
	}
	if r.Caution != "" {
		text += Caution + r.Caution
	}
	return text
}

// ParseOverrideReply is the inverse of [OverrideReply.String].
func ParseOverrideReply(text string) (r OverrideReply) {
	text, r.Caution, _ = strings.Cut(text, Caution)
	text, r.NoEffectWhile, _ = strings.Cut(text, NoEffect)
	if r.NoEffectWhile == "" {
		_, r.Drops, _ = strings.Cut(text, Drops)
	}
	return r
}
