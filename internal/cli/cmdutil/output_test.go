package cmdutil

import (
	"bytes"
	"encoding/json"
	"testing"
)

func TestFlatRepliesBecomeObjects(t *testing.T) {
	ps, err := Pairs([]any{"id", "n1", "applied", int64(7), "contact_ms", int64(-1)})
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal([]Object{ps})
	if err != nil {
		t.Fatal(err)
	}
	if want := `[{"id":"n1","applied":7,"contact_ms":-1}]`; string(text) != want {
		t.Errorf("got %s, want %s", text, want)
	}
	for _, bad := range []any{nil, "OK", []any{"odd"}} {
		if ps, err := Pairs(bad); err == nil {
			t.Errorf("%v was read as %v", bad, ps)
		}
	}
}

func TestTableHasOneHeader(t *testing.T) {
	var b bytes.Buffer
	row := Object{{"id", "n1"}, {"role", "leader"}}
	if err := PrintTable(&b, []Object{row, row}); err != nil {
		t.Fatal(err)
	}
	if want := "id  role\nn1  leader\nn1  leader\n"; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}
