package record

// Cursor is how far a webhook has come in the feed. Its key is the webhook's name.
type Cursor struct {
	After int64 // the ID of the last event that it has passed
}

// Append encodes the record.
func (c Cursor) Append(dst []byte) []byte { return appendVarints(dst, c.After) }

// DecodeCursor reads what Append wrote.
func DecodeCursor(b []byte) (Cursor, error) {
	in := reader{b: b}
	c := Cursor{After: in.varint()}
	return c, in.done("cursor of a webhook")
}

// CursorNames lists the stored cursors, the most recently opened first. It has their subkey,
// and the empty key.
type CursorNames []string

// Append encodes the record.
func (names CursorNames) Append(dst []byte) []byte {
	for _, name := range names {
		dst = appendBytes(dst, name)
	}
	return dst
}

// DecodeCursorNames reads what Append wrote.
func DecodeCursorNames(b []byte) (names CursorNames, err error) {
	in := reader{b: b}
	for in.more() {
		names = append(names, in.string())
	}
	return names, in.done("list of webhooks")
}
