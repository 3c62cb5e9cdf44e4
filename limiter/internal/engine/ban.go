package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// A ban is a record under its value, whose subkey names the policy. One more record lists the
// shapes that bans have, so that a check looks only where one can be.

// Limits of bans.
const (
	MaxBans      = 1_000_000
	maxBanShapes = 256
)

// Names of the [Command] operations on bans.
const (
	CommandBan   = "ban.add" // policy or *, ttl or "", note, name=value: Banned, as JSON
	CommandUnban = "ban.del" // policy or *, note, name=value: the number removed
)

// Ban is a ban as it is listed.
type Ban struct {
	Policy      string    `json:"policy"`
	Key         string    `json:"key"`
	ExpiresInMS int64     `json:"expires_in_ms"` // -1: never
	Time        time.Time `json:"time"`
	User        string    `json:"user"`
	Note        string    `json:"note"`
}

// Banned is the answer to adding a ban: one for each type that the policies give the attribute.
type Banned struct {
	Bans    []Ban  `json:"bans"`
	Warning string `json:"warning,omitempty"` // how the value was read, if it seems to mean something else
}

func (r *Round) shapesKey() txn.Key { return r.system.Key(record.BanSpace, nil) }

// banShapes returns the shapes that are in use. The result is shared.
func (r *Round) banShapes() []record.BanShape { return r.shapeRecord().Shapes }

func (r *Round) shapeRecord() *shapeCache {
	b, _, found := r.system.Get(r.shapesKey(), record.ShapesSubkey)
	if last := r.e.shapes.Load(); last != nil && bytes.Equal(last.stored, b) {
		return last
	}
	read := &shapeCache{stored: bytes.Clone(b)}
	if found {
		var err error
		read.BanShapes, err = record.DecodeBanShapes(b)
		if r.tx.Decoded(err); err != nil {
			return &shapeCache{}
		}
	}
	r.e.shapes.Store(read)
	return read
}

// shapeCache is the last record of shapes that was decoded.
type shapeCache struct {
	record.BanShapes
	stored []byte
}

// countShape accounts for a ban whose expiry changes. 0 stands for no ban.
func (r *Round) countShape(c *Call, shape policy.Shape, before, after int64) error {
	shapes := slices.Clone(r.banShapes())
	// A phone number may be banned in one region's form and lifted in another's.
	i := slices.IndexFunc(shapes, func(s record.BanShape) bool {
		return s.Name == shape.Name && s.Kind == shape.Kind && s.Bits == shape.Bits
	})
	if i < 0 {
		i, shapes = len(shapes), append(shapes, record.BanShape{Shape: shape})
	}
	if shapes[i].Permanent += int64(oneIf(after == forever)) - int64(oneIf(before == forever)); after != forever {
		shapes[i].Until = max(shapes[i].Until, after)
	}
	shapes = slices.DeleteFunc(shapes, func(s record.BanShape) bool { return s.Permanent <= 0 && s.Until <= r.tx.Now })
	if len(shapes) > maxBanShapes {
		return fmt.Errorf("bans already use %d different attributes, types and lengths of ranges; remove some", maxBanShapes)
	}
	expiry := r.tx.Now
	for _, s := range shapes {
		expiry = max(expiry, s.Until, forever*min(1, s.Permanent))
	}
	r.put(c, r.shapesKey(), record.ShapesSubkey, (&record.BanShapes{Changed: r.tx.Now, Shapes: shapes}).Append(r.tx.Scratch[:0]), expiry)
	return nil
}

func banIdent(scope []byte, t *policy.Target) []byte {
	return record.BanScope{Policy: scope, Range: t.Range}.Append(nil)
}

// knownUnbanned reports whether the check's local pass found no ban, and none has been added since.
func (r *Round) knownUnbanned(k *PolicyCheck, p *policy.Policy) bool {
	return k.unbannedAt != 0 && k.planned == p && r.mayHaveBans() && r.shapeRecord().Changed < k.unbannedAt
}

// findBans sets the ban of each item, and reports whether any has one.
func (r *Round) findBans(p *policy.Policy, items []Item) (banned bool) {
	var shapes []record.BanShape
	if r.mayHaveBans() {
		shapes = r.banShapes()
	}
	for i := range items {
		it := &items[i]
		it.ban.Reason = policy.OK
		for k := 0; k < len(it.Attrs) && shapes != nil; k++ {
			a, parsed := &it.Attrs[k], netip.Addr{}
			for j := range shapes {
				if string(a.BanName()) == shapes[j].Name && len(a.Value) > 0 {
					r.findBan(it, p, &shapes[j].Shape, a.Value, &parsed)
				}
			}
		}
		banned = banned || it.ban.Reason == policy.Banned
	}
	return banned
}

// findBan merges the bans of one shape that match a value into the ban of an item.
func (r *Round) findBan(it *Item, p *policy.Policy, shape *policy.Shape, value []byte, parsed *netip.Addr) {
	key, addr, ok := shape.AppendKey(r.banKey[:0], p, value, parsed, it.printed)
	if r.banKey = key; !ok {
		return
	}
	r.system.Range(r.system.Key(record.BanSpace, key), func(ident []byte, v txn.Value) {
		scope, err := record.DecodeBanScope(ident)
		r.tx.Decoded(err)
		if string(scope.Policy) != p.Name && string(scope.Policy) != policy.AllPolicies || addr.IsValid() && !scope.Range.Contains(addr) {
			return
		}
		ban, err := record.DecodeBan(v.Head)
		r.tx.Decoded(err)
		x := Result{Reason: policy.Banned, Key: policy.BanKey(string(ban.Text))}
		x.RetryAfter, x.ResetAfter = v.Expiry-r.tx.Now, v.Expiry-r.tx.Now
		if v.Expiry == forever {
			x.RetryAfter, x.ResetAfter = algo.Never, 0
		}
		it.ban.merge(&x)
	})
}

// banArgument reads the one attribute of a ban.
func banArgument(args [][]byte) (policy.Attr, error) {
	attrs, err := attrsOf(args)
	if err != nil || len(attrs) != 1 {
		return policy.Attr{}, cmp.Or(err, errors.New("a ban names exactly one attribute, as name=value"))
	}
	return attrs[0], nil
}

func (r *Round) addBan(c *Call, args [][]byte) (Reply, error) {
	scope, note := args[0], string(args[2])
	doc := r.usableDocument(c)
	if string(scope) != policy.AllPolicies && r.policy(c, scope) == nil || c.Status != OK {
		return Reply{}, nil
	}
	until, badTTL := r.expiryOf(args[1])
	attr, err := banArgument(args[3:])
	if err = cmp.Or(err, badTTL, CheckNote(note)); err != nil {
		return Reply{}, err
	}
	targets, err := doc.Targets(string(scope), attr)
	r.tx.Listed += len(doc.Policies) / 16
	var added Banned
	for i := 0; i < len(targets) && err == nil; i++ {
		t := &targets[i]
		k, ident := r.tx.Key(record.BanSpace, t.Key), banIdent(scope, t)
		_, before, exists := r.tx.Get(k, ident)
		if r.bans += int(oneIf(!exists)); !exists && r.tx.Table.Len(record.BanSpace)+r.bans > MaxBans {
			return Reply{}, fmt.Errorf("there are already %d bans; remove some, or ban ranges", MaxBans)
		}
		value := (&record.Ban{Text: []byte(t.Text), At: r.tx.Now, User: []byte(c.Body.Actor), Note: []byte(note)}).Append(nil)
		r.put(c, k, ident, value, until)
		err = r.countShape(c, t.Shape, before, until)
		r.emit(c, Event{Type: EventBan, Policy: string(scope), Key: t.Text, Note: note, Detail: "banned" + r.lasting(until)})
		added.Bans = append(added.Bans, r.describeBan(ident, value, until))
		added.Warning = cmp.Or(added.Warning, t.Caution(attr.Value))
	}
	return jsonReply(added), err
}

// removeBan needs no policy, because a ban outlives its policy and the type of its attribute.
func (r *Round) removeBan(c *Call, args [][]byte) (Reply, error) {
	scope, note := args[0], string(args[1])
	attr, err := banArgument(args[2:])
	if err = cmp.Or(err, CheckNote(note)); err != nil || len(scope) > policy.MaxName {
		return Reply{Type: ReplyInt}, err
	}
	var regions []string
	for _, s := range r.banShapes() {
		regions = append(regions, s.Region)
	}
	reply, doc := Reply{Type: ReplyInt}, r.document()
	r.tx.Listed += len(doc.Policies) / 16
	for _, t := range doc.Readings(attr, regions...) {
		k, ident := r.tx.Key(record.BanSpace, t.Key), banIdent(scope, &t)
		if _, before, exists := r.tx.Get(k, ident); exists && err == nil {
			r.remove(c, k, ident)
			err = r.countShape(c, t.Shape, before, 0)
			r.emit(c, Event{Type: EventUnban, Policy: string(scope), Key: t.Text, Note: note})
			reply.Int++
		}
	}
	return reply, err
}

func (r *Round) describeBan(ident, value []byte, expiry int64) Ban {
	scope, badScope := record.DecodeBanScope(ident)
	ban, err := record.DecodeBan(value)
	r.tx.Decoded(cmp.Or(badScope, err))
	return Ban{
		Policy: string(scope.Policy), Key: string(ban.Text), ExpiresInMS: r.millisUntil(expiry),
		Time: r.date(ban.At), User: string(ban.User), Note: string(ban.Note),
	}
}

// Bans returns a page of all bans from this node's state, and the next cursor, as Scan does.
func (e *Engine) Bans(cursor uint64, now int64) (list []Ban, next uint64) {
	r := e.reader(now)
	next = r.scan(record.BanSpace, cursor, pageKeys, func(key []byte) {
		r.tx.Table.Records(r.tx.Table.Hash(record.BanSpace, key), record.BanSpace, key, func(x fsm.Record) {
			if len(key) > 0 && x.Expiry > now {
				list = append(list, r.describeBan(x.Ident, x.State, x.Expiry))
			}
		})
	})
	return list, next
}

// BansOn returns the bans of all policies that match one of the attributes, from this node's state.
func (e *Engine) BansOn(attrs []policy.Attr, now int64) (list []Ban) {
	r := e.reader(now)
	r.patience = UntilCompiled
	doc := r.document()
	for _, a := range attrs {
		for _, t := range doc.Readings(a) {
			keys := [][]byte{t.Key}
			for _, s := range r.banShapes() {
				if t.Range.IsValid() && s.Name == t.Name && s.Kind == t.Kind && s.Bits != t.Bits {
					if key, _, ok := s.AppendKey(nil, nil, nil, new(t.Range.Addr()), false); ok {
						keys = append(keys, key)
					}
				}
			}
			for _, key := range keys {
				r.tx.Range(r.tx.Key(record.BanSpace, key), func(ident []byte, v txn.Value) {
					if b := r.describeBan(ident, v.Head, v.Expiry); t.NamedBy(b.Key) && !slices.Contains(list, b) {
						list = append(list, b)
					}
				})
			}
		}
	}
	return list
}

// mayHaveBans looks at the applied state, because the round of on_error = "local" has a table of its own.
func (r *Round) mayHaveBans() bool { return r.tx.Barrier || r.e.f.Table().Len(record.BanSpace) > 0 }
