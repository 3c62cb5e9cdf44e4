package service

import (
	"errors"
	"slices"
	"testing"

	"limitd/algo"
	"limitd/internal/auth"
	"limitd/internal/request"
	"limitd/internal/service/admin"
	"limitd/limiter"
)

// recorder notes the calls that reach the limiter. Its other methods panic.
type recorder struct {
	Limiter
	calls []limiter.Call
}

func (r *recorder) Do(c *limiter.Chunk) { r.calls = slices.Clone(c.Calls) }

var (
	app    = &auth.User{Name: "app", May: auth.MayLimit, Keys: []string{"a*"}}
	viewer = &auth.User{Name: "viewer", May: auth.MayRead}
)

// A front end that checks nothing cannot get a forbidden or invalid call through.
func TestDoChecksEveryCall(t *testing.T) {
	type call = limiter.Call
	limit, _ := algo.Parse("1/1s")
	a, b, long := []byte("a"), []byte("b"), make([]byte, 200)
	exec := func(c call) call { return call{Op: limiter.Exec, Body: &limiter.Body{Calls: []call{c}}} }
	both := func(key []byte, cost int64) call {
		return call{Op: limiter.TakeAll, Parts: []limiter.Part{{Key: a, Limit: limit}, {Key: key, Limit: limit, Cost: cost}}}
	}
	take := call{Key: a, Limit: limit, Cost: 1}
	for name, tc := range map[string]struct {
		user *auth.User
		call call
		ok   bool
	}{
		"own key":            {app, exec(take), true},
		"own keys":           {app, both([]byte("aa"), 1), true},
		"peek":               {viewer, call{Key: b, Limit: limit, Cost: 1, Peek: true}, true},
		"admin flush":        {auth.Anyone, call{Op: limiter.Flush}, true},
		"not authenticated":  {nil, take, false},
		"viewer charges":     {viewer, take, false},
		"foreign second key": {app, call{Op: limiter.Reset, Key: a, More: [][]byte{b}}, false},
		"foreign part":       {app, exec(both(b, 1)), false},
		"flush":              {app, call{Op: limiter.Flush, Key: a}, false},
		"calendar":           {app, call{Op: limiter.Command, Key: a, Body: &limiter.Body{Args: [][]byte{[]byte(limiter.CommandCalendar)}}}, false},
		"long key":           {auth.Anyone, call{Key: long, Limit: limit}, false},
		"long second key":    {auth.Anyone, call{Op: limiter.Reset, More: [][]byte{long}}, false},
		"long part":          {auth.Anyone, both(long, 1), false},
		"long ID":            {auth.Anyone, call{Limit: limit, ID: long}, false},
		"negative part":      {auth.Anyone, both(b, -1), false},
		"same record twice":  {auth.Anyone, both(a, 1), false},
		"namespace of IDs":   {auth.Anyone, call{Op: limiter.Reset, NS: limiter.Namespaces}, false},
		"no limit":           {auth.Anyone, call{}, false},
		"unknown operation":  {auth.Anyone, call{Op: 99}, false},
		"nested transaction": {auth.Anyone, exec(exec(take)), false},
	} {
		var r recorder
		err := New(Config{MaxKey: 100}, &r, nil).Do(tc.user, &limiter.Chunk{Calls: []call{{Op: limiter.TTL, Key: a}, tc.call}})
		if (err == nil) != tc.ok || (r.calls != nil) != tc.ok {
			t.Errorf("%s: %v, %d calls ran", name, err, len(r.calls))
		}
	}

	var r recorder
	take.ID, take.Owner = a, limiter.OwnerOf("other")
	if err := New(Config{MaxKey: 100}, &r, nil).Do(app, &limiter.Chunk{Calls: []call{exec(take)}}); err != nil || r.calls[0].Body.Calls[0].Owner != limiter.OwnerOf("app") {
		t.Errorf("the ID is not owned by the caller: %v", err)
	}
}

func TestAdministrationNeedsPermission(t *testing.T) {
	s := New(Config{}, nil, nil)
	_, nodes := s.Nodes(app)
	_, hashes := s.Hashes(app)
	_, _, scan := s.Scan(app, 0, 0, 1)
	_, save := s.SaveSnapshot(viewer)
	for i, err := range []error{nodes, hashes, scan, save, s.Change(viewer, admin.Change{Op: admin.ChangeLeave})} {
		if !errors.Is(err, auth.ErrCommand) {
			t.Errorf("request %d: %v", i, err)
		}
	}
	if s.Memory(app, 0, []byte("b")) != 0 || s.Change(auth.Anyone, admin.Change{Op: admin.ChangeJoin, ID: "n4", Peer: "nowhere"}) == nil {
		t.Error("a hidden key or an invalid change got through")
	}
}

func TestARestrictedAdminCannotActOnEverything(t *testing.T) {
	s, u := New(Config{}, nil, nil), &auth.User{Name: "tenant", May: auth.MayAll, Keys: []string{"a*"}}
	_, save := s.SaveSnapshot(u)
	_, open := s.OpenBackup(u)
	errs := []error{save, open}
	for _, c := range []limiter.Call{
		{Op: limiter.Flush}, {Op: limiter.FlushAll}, command(&request.SetCalendar{OffsetMS: [][]byte{[]byte("1")}}),
		{Op: limiter.Command, Body: &limiter.Body{Args: [][]byte{[]byte(limiter.CommandScriptFlush)}}},
	} {
		errs = append(errs, s.Do(u, &limiter.Chunk{Calls: []limiter.Call{c}}))
	}
	for i, err := range errs {
		if err != auth.ErrRestricted {
			t.Errorf("request %d: %v", i, err)
		}
	}
}
