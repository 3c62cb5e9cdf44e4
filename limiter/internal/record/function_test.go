package record

import (
	"errors"
	"reflect"
	"testing"
)

func TestRecordsOfFunctionsKeepTheirLayout(t *testing.T) {
	description := "d"
	for state, want := range map[string]any{
		"\x03src\x02\x01f\x00\x00\x01g\x01\x09no-writes\x01\x01d": Library{
			Source: "src", Functions: []Function{{Name: "f"}, {Name: "g", Description: &description, Flags: []string{"no-writes"}}},
		},
		"\x02\x02/a\x041f/b":     Libraries{"/a", "1f/b"},
		"\x01F\x02/a\x03sha\x01": Callable{Name: "F", Library: "/a", SHA: "sha", ReadOnly: true},
	} {
		decode := codecs[reflect.TypeOf(want).Name()]
		got, again, err := decode([]byte(state))
		if err != nil || !reflect.DeepEqual(got, want) || string(again) != state {
			t.Errorf("%q: got %+v, encoded as %q, error %v", state, got, again, err)
		}
		for n := range len(state) {
			if _, _, err := decode([]byte(state[:n])); !errors.Is(err, ErrUnreadable) {
				t.Errorf("%q: got error %v", state[:n], err)
			}
		}
	}
}
