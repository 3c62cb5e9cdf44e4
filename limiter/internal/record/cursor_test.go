package record

import (
	"errors"
	"slices"
	"testing"
)

func TestCursorBytes(t *testing.T) {
	const goldenCursor, goldenNames = "\xa4\x10", "\x07billing\x03ops"
	cursor, names := Cursor{After: 1042}, CursorNames{"billing", "ops"}
	if string(cursor.Append(nil)) != goldenCursor || string(names.Append(nil)) != goldenNames {
		t.Errorf("wrote %q and %q", cursor.Append(nil), names.Append(nil))
	}
	if got, err := DecodeCursor([]byte(goldenCursor)); err != nil || got != cursor {
		t.Errorf("read %v, %v", got, err)
	}
	if got, err := DecodeCursorNames([]byte(goldenNames)); err != nil || !slices.Equal(got, names) {
		t.Errorf("read %v, %v", got, err)
	}
	for _, bad := range []string{"", goldenCursor[:1], goldenCursor + "x"} {
		if _, err := DecodeCursor([]byte(bad)); !errors.Is(err, ErrUnreadable) {
			t.Errorf("%q: %v", bad, err)
		}
	}
	if _, err := DecodeCursorNames([]byte(goldenNames[:10])); !errors.Is(err, ErrUnreadable) {
		t.Errorf("a cut list: %v", err)
	}
}
