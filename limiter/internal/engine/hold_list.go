package engine

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
)

// Names of the [Command] operations that cancel the hold of any user. They reply with 1 if it was live.
const (
	CommandCancelOfRule = "hold.cancel.rule" // policy, rule, a LiveHold's ID, note, attributes
	CommandCancelOfKey  = "hold.cancel.key"  // key, a LiveHold's ID, note
)

// LiveHold is a hold as it is listed for one of its keys.
type LiveHold struct {
	ID          string `json:"id"` // names it among the holds of all users
	Name        string `json:"name"`
	User        string `json:"user"` // the service fills it in from Owner
	Units       int64  `json:"units"`
	ExpiresInMS int64  `json:"expires_in_ms"`
	Owner       Owner  `json:"-"`
}

// HoldsOfRule is Holds for the key of a rule.
func (e *Engine) HoldsOfRule(key []byte, cursor uint64, now int64) ([]LiveHold, uint64) {
	return e.Holds(record.PolicySpace, key, cursor, now)
}

// Holds returns a page of the live holds on a key from this node's state, and the next cursor, as Scan does.
func (e *Engine) Holds(ns uint8, key []byte, cursor uint64, now int64) (list []LiveHold, next uint64) {
	r := e.reader(now)
	next = r.scan(ns+record.HoldSpace, cursor, MaxUsagePage, func(name []byte) {
		r.tx.Table.Records(r.tx.Table.Hash(ns+record.HoldSpace, name), ns+record.HoldSpace, name, func(x fsm.Record) {
			owner, isHold := record.OwnerOfHold(x.Ident)
			if !isHold || !bytes.Contains(x.State, key) {
				return
			}
			h := e.readHold(x.State, ns)
			if units, ok := h.unitsOn(key); ok && !h.Settled && h.Until > now {
				id := base64.RawURLEncoding.EncodeToString(append(binary.LittleEndian.AppendUint64(nil, owner), name...))
				list = append(list, LiveHold{id, policy.Quote(name), "", units, Millis(h.Until - now), Owner(owner)})
			}
		})
	})
	return list, next
}

// unitsOn returns the most that the hold has reserved of one limit of a key, and whether it names the key.
func (h *holdRecord) unitsOn(key []byte) (units int64, found bool) {
	for _, cl := range h.Claims {
		for i := 0; i < len(cl.Limits) && bytes.Equal(cl.Key, key); i++ {
			units, found = max(units, cl.Limits[i].Units), true
		}
	}
	return units, found
}

func (r *Round) cancelOfRule(c *Call, rule *policy.Rule, key []byte, args [][]byte) (Reply, error) {
	return r.cancelHold(c, record.PolicySpace, key, args, Event{Policy: rule.Policy, Rule: rule.Name, Key: policy.FormatKey(key)})
}

func (r *Round) cancelOfKey(c *Call, args [][]byte) (Reply, error) {
	return r.cancelHold(c, c.NS, args[0], args[1:], Event{Key: policy.Quote(args[0])})
}

// cancelHold takes the ID and a note. It cancels only a hold on the key, which the caller may use.
func (r *Round) cancelHold(c *Call, ns uint8, key []byte, args [][]byte, e Event) (Reply, error) {
	id, err := base64.RawURLEncoding.DecodeString(string(args[0]))
	if err != nil || len(id) <= 8 || len(id) > 8+MaxID {
		return Reply{}, errors.New("that is not the ID of a hold; take it from the list of the key's holds")
	}
	if err := CheckNote(string(args[1])); err != nil {
		return Reply{}, err
	}
	cancel := &Call{Op: Settle, NS: c.NS, Owner: Owner(binary.LittleEndian.Uint64(id)), Body: &Body{Hold: Hold{Name: id[8:], Action: Cancel}}}
	if h := r.findHold(cancel); h != nil && h.ns == ns && h.Until > r.tx.Now {
		if _, ok := h.unitsOn(key); ok {
			r.settle(cancel)
		}
	}
	if c.Status = cancel.Status; cancel.N == 1 {
		e.Type, e.Note, e.Detail = EventHoldCancel, string(args[1]), "hold "+policy.Quote(id[8:])
		r.emit(c, e)
	}
	return Reply{Type: ReplyInt, Int: cancel.N}, nil
}
