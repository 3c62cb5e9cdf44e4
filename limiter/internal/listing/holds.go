package listing

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// LiveHold is a hold as it is listed for one of its keys.
type LiveHold struct {
	ID          string     `json:"id"` // names it among the holds of all users
	Name        string     `json:"name"`
	User        string     `json:"user"` // the service fills it in from Owner
	Units       int64      `json:"units"`
	ExpiresInMS int64      `json:"expires_in_ms"` // 0 while it waits to be charged
	Owner       call.Owner `json:"-"`
}

// HoldsOfRule is Holds for the key of a rule.
func (ls *Lister) HoldsOfRule(key []byte, cursor uint64) ([]LiveHold, uint64) {
	return ls.Holds(record.PolicySpace, key, cursor)
}

// Holds returns a page of the holds that count against a key, and the next cursor.
func (ls *Lister) Holds(ns uint8, key []byte, cursor uint64) (list []LiveHold, next uint64) {
	next = ls.tx.ScanRecords(ns+record.HoldSpace, cursor, MaxUsagePage, func(name []byte, r fsm.Record) {
		owner, isHold := record.OwnerOfHold(r.Ident)
		if !isHold || !bytes.Contains(r.State, key) {
			return
		}
		h, err := record.DecodeHold(r.State, ls.tx.Config.Parse)
		if err != nil || h.Settled {
			return
		}
		units, applies := h.UnitsOn(key, ls.tx.Now)
		if applies {
			list = append(list, LiveHold{
				ID: holdID(owner, name), Name: policy.Quote(name), Units: units, ExpiresInMS: state.Millis(max(0, h.Until-ls.tx.Now)), Owner: call.Owner(owner),
			})
		}
	})
	return list, next
}

// ownerBytes is the length of the owner at the start of a hold's ID.
const ownerBytes = 8

func holdID(owner uint64, name []byte) string {
	return base64.RawURLEncoding.EncodeToString(append(binary.LittleEndian.AppendUint64(nil, owner), name...))
}

// ParseHoldID returns the owner and the name in the ID of a [LiveHold].
func ParseHoldID(id string) (call.Owner, []byte, error) {
	b, err := base64.RawURLEncoding.DecodeString(id)
	if err != nil || len(b) <= ownerBytes || len(b) > ownerBytes+call.MaxID {
		return 0, nil, errors.New("that is not the ID of a hold; take it from the list of the key's holds")
	}
	return call.Owner(binary.LittleEndian.Uint64(b)), b[ownerBytes:], nil
}
