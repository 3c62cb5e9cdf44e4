package request

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
)

func split(text string) [][]byte { return bytes.Split([]byte(text), []byte("|")) }

// Earlier releases read these arguments by their position, so none may move.
func TestEachRequestHasItsReleasedArguments(t *testing.T) {
	attrs := Attrs(split("a=1|b=2"))
	who := Caller{Policy: "p", Rule: "r", Attrs: attrs}
	golden := map[string]Request{
		"policy.set|text|ann|3|why":           &SetPolicies{Text: []byte("text"), User: "ann", IfVersion: "3", Message: "why"},
		"policy.rollback|3|ann":               &RollBack{Version: "3", User: "ann"},
		"policy.get|3":                        &GetPolicies{Version: "3"},
		"policy.list":                         &ListPolicies{},
		"policy.history":                      &PolicyHistory{},
		"policy.explain|p|5|a=1|b=2":          &Explain{Policy: "p", Cost: "5", Attrs: attrs},
		"signal|db|a=1|b=2":                   &Signal{Name: "db", Values: attrs},
		"calendar.set|500":                    &SetCalendar{OffsetMS: split("500")},
		"mirror.get":                          &GetSwitches{},
		"mirror.pause|id|7":                   &PauseSwitch{ID: "id", Number: 7},
		"mirror.set|id|7|redis":               &SetSwitch{ID: "id", Number: 7, Store: "redis"},
		"mirror.fence|id|7|paused":            &Fence{ID: "id", Number: 7, State: FencePaused},
		"shard.get":                           &GetShard{},
		"shard.set|7|map":                     &SetShard{IfVersion: 7, Map: []byte("map")},
		"shard.disable":                       &DisableShard{},
		"shard.load|7|a":                      &LoadShard{Version: 7, Parts: [][]byte{[]byte("a")}},
		"shard.trim|7":                        &TrimShard{Cursor: 7},
		"backup.confirm|7":                    &ConfirmBackup{Time: 7},
		"calendar.get":                        &GetCalendar{},
		"events|7|1h|50|p|a=1|b=2":            &Events{After: 7, Since: "1h", Count: 50, Policy: "p", Attrs: attrs},
		"policy.override|p|r|1h|5/1s|a=1|b=2": &Override{Caller: who, TTL: "1h", Limits: "5/1s"},
		"policy.override.noted|p|r|1h|5/1s|why|a=1|b=2":  &Override{Caller: who, TTL: "1h", Limits: "5/1s", Noted: true, Note: "why"},
		"policy.reset|p|r|a=1|b=2":                       &Reset{Caller: who},
		"policy.reset.noted|p|r|why|a=1|b=2":             &Reset{Caller: who, Noted: true, Note: "why"},
		"ban.add|p|1h|why|a=1|b=2":                       &Ban{Policy: "p", TTL: "1h", Note: "why", Attrs: attrs},
		"ban.del|p|why|a=1|b=2":                          &Unban{Policy: "p", Note: "why", Attrs: attrs},
		"credit.add|p|r|5|1h|id|why|a=1|b=2":             &AddCredit{Caller: who, Units: 5, TTL: "1h", ID: "id", Note: "why"},
		"credit.revoke|p|r|id|why|a=1|b=2":               &RevokeCredit{Caller: who, ID: "id", Note: "why"},
		"credit.list|p|r|a=1|b=2":                        &ListCredits{Caller: who},
		"hold.cancel.rule|p|r|id|why|a=1|b=2":            &CancelOfRule{Caller: who, ID: "id", Note: "why"},
		"hold.cancel.key|k|id|why":                       &CancelOfKey{Key: []byte("k"), ID: "id", Note: "why"},
		"check.refund|p|digest|id|h":                     &Refund{Policy: "p", Digest: []byte("digest"), ID: []byte("id"), Hold: []byte("h")},
		"policy.adjust|p|r|-5|id|2027-01-31|why|a=1|b=2": &Adjust{Caller: who, Units: -5, ID: "id", Day: "2027-01-31", Note: "why"},
		"policy.purge|p|r|2027-01-31|9|1|why|a=1|b=2":    &Purge{Caller: who, Before: "2027-01-31", Cursor: 9, Remove: true, Note: "why"},
		"committed|1|2|3|4":                              &Committed{Receipts: []Receipt{{Run: 1, Round: 2}, {Run: 3, Round: 4}}},
		"catch-up":                                       &CatchUp{},
		"hold.abandon|h|digest":                          &AbandonHold{Hold: []byte("h"), Digest: []byte("digest")},
		"hold.charge|12345678|h":                         &ChargeHold{Owner: []byte("12345678"), Hold: []byte("h")},
		"regional.report|stream|3|5|one|two":             &Report{Stream: "stream", Acknowledged: 3, Before: 5, Reports: split("one|two")},
		"webhook.open|a|1|b|2":                           &OpenCursors{Cursors: []Cursor{{Webhook: "a", Position: 1}, {Webhook: "b", Position: 2}}},
		"webhook.save|a|1":                               &SaveCursors{Cursors: []Cursor{{Webhook: "a", Position: 1}}},
	}
	var names []string
	for text, q := range golden {
		args := split(text)
		names = append(names, string(args[0]))
		if got := Encode(q); !reflect.DeepEqual(got, args) {
			t.Errorf("%T is encoded as %q, want %q", q, got, args)
		}
		if got, err := Decode(args); err != nil || !reflect.DeepEqual(got, q) {
			t.Errorf("%s is decoded as %+v, error %v", text, got, err)
		}
	}
	slices.Sort(names)
	if !slices.Equal(names, Names()) {
		t.Errorf("the test has the commands %v, and the package %v", names, Names())
	}
}

func TestAnIncompleteRequestKeepsTheFieldsThatItHas(t *testing.T) {
	q, err := Decode(split("credit.add|p|r"))
	if add, ok := q.(*AddCredit); !ok || add.Policy != "p" || err != ErrUnknown {
		t.Errorf("%+v, error %v", q, err)
	}
	if _, err := Decode(split("policy.set|text|ann|")); err != nil {
		t.Errorf("without its optional message: %v", err)
	}
}

func TestAnOverrideReplyIsReadBack(t *testing.T) {
	for text, reply := range map[string]OverrideReply{
		"OK":                                   {},
		"OK, and it drops 5/1s; note that a b": {Drops: "5/1s", Caution: "a b"},
		"OK, but it has no effect while a b":   {NoEffectWhile: "a b"},
	} {
		if reply.String() != text || ParseOverrideReply(text) != reply {
			t.Errorf("%+v is written %q, and %q is read as %+v", reply, reply.String(), text, ParseOverrideReply(text))
		}
	}
}

// FuzzDecode checks that what Decode accepts means the same after it is encoded again.
func FuzzDecode(f *testing.F) {
	for _, name := range Names() {
		f.Add(name + "|1|2|3|4|5|6|a=1|x")
	}
	f.Fuzz(func(t *testing.T, text string) {
		q, err := Decode(split(text))
		if err != nil {
			return
		}
		args := Encode(q)
		again, err := Decode(args)
		if err != nil || !slices.EqualFunc(Encode(again), args, bytes.Equal) {
			t.Errorf("%q became %q, and then %+v, error %v", text, args, again, err)
		}
	})
}
