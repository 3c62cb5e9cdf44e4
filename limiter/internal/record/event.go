package record

// Classes is the number of rings in the feed.
const Classes = 3

// Feed is the head of the rings of events.
type Feed struct {
	Last  int64 // the newest ID
	Rings [Classes]Ring
}

// Ring counts the events of one class.
type Ring struct {
	Written int64
	Dropped int64 // the newest ID that was overwritten
}

// Append encodes the record.
func (f *Feed) Append(dst []byte) []byte {
	dst = appendVarints(dst, f.Last)
	for _, ring := range f.Rings {
		dst = appendVarints(dst, ring.Written, ring.Dropped)
	}
	return dst
}

// DecodeFeed reads what Append wrote.
func DecodeFeed(b []byte) (Feed, error) {
	in := reader{b: b}
	f := Feed{Last: in.varint()}
	for i := range f.Rings {
		f.Rings[i] = Ring{Written: in.varint(), Dropped: in.varint()}
	}
	return f, in.done("head of the feed")
}

// Event is an entry of the feed.
type Event struct {
	ID, At, Offset, Value                       int64
	Type, Policy, Rule, Key, Detail, User, Note []byte
}

// Append encodes the record.
func (e *Event) Append(dst []byte) []byte {
	dst = appendVarints(dst, e.ID, e.At, e.Offset, e.Value)
	for _, text := range [][]byte{e.Type, e.Policy, e.Rule, e.Key, e.Detail, e.User, e.Note} {
		dst = appendBytes(dst, text)
	}
	return dst
}

// DecodeEvent reads what Append wrote. It does not allocate.
func DecodeEvent(b []byte) (Event, error) {
	in := reader{b: b}
	e := Event{
		ID: in.varint(), At: in.varint(), Offset: in.varint(), Value: in.varint(),
		Type: in.bytes(), Policy: in.bytes(), Rule: in.bytes(), Key: in.bytes(), Detail: in.bytes(), User: in.bytes(), Note: in.bytes(),
	}
	return e, in.done("event")
}

// Purges counts the steps of all purges of callers.
type Purges uint64

// Append encodes the record.
func (n Purges) Append(dst []byte) []byte { return appendUint64(dst, uint64(n)) }

// DecodePurges reads what Append wrote.
func DecodePurges(b []byte) (Purges, error) {
	in := reader{b: b}
	n := Purges(in.uint64())
	return n, in.done("count of purges")
}
