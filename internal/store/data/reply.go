package data

// ReplyType is the type of a [Reply]. The values are sent between nodes: never renumber.
type ReplyType uint8

const (
	ReplyNull      ReplyType = iota
	ReplyInt                 // Int
	ReplyBulk                // Text
	ReplyStatus              // Text, such as OK
	ReplyError               // Text, beginning with the error prefix
	ReplyArray               // Items
	ReplyMap                 // Items: key, value, key, value
	ReplyPairs               // Items, which RESP3 groups in twos
	ReplyDouble              // Text
	ReplyNullArray           // differs from ReplyNull only in RESP2
	ReplySet                 // Items; needs feature level 4
)

// MaxDepth bounds the nesting of a reply.
const MaxDepth = 16

// Reply is the answer of a command, independent of the client's protocol.
type Reply struct {
	Type  ReplyType
	Int   int64
	Text  string
	Items []Reply
}

// HasItems reports whether the reply is some form of array.
func (r *Reply) HasItems() bool {
	return r.Type >= ReplyArray && r.Type <= ReplyPairs || r.Type == ReplySet
}

// Size is an upper bound on the bytes that the reply takes between nodes.
func (r *Reply) Size() int {
	n := 11 + len(r.Text)
	for i := range r.Items {
		n += r.Items[i].Size()
	}
	return n
}

// OK is the status reply OK.
var OK = Status("OK")

// Constructors of replies.

func Int[T int | int64](n T) Reply      { return Reply{Type: ReplyInt, Int: int64(n)} }
func Bulk[T string | []byte](b T) Reply { return Reply{Type: ReplyBulk, Text: string(b)} }
func Status(text string) Reply          { return Reply{Type: ReplyStatus, Text: text} }
func Error(text string) Reply           { return Reply{Type: ReplyError, Text: text} }
func Array(items ...Reply) Reply        { return Reply{Type: ReplyArray, Items: items} }

// Bool is 1 or 0.
func Bool(b bool) Reply {
	if b {
		return Int(1)
	}
	return Int(0)
}

func double(x float64) Reply { return Reply{Type: ReplyDouble, Text: FormatFloat(x, 17)} }

func bulkIf(b []byte, found bool) Reply {
	if found {
		return Bulk(b)
	}
	return Reply{}
}

// each replies with an array that has an item for each argument.
func each(args [][]byte, item func([]byte) Reply) Reply {
	items, size := make([]Reply, len(args)), 0
	for i, arg := range args {
		items[i] = item(arg)
		size += len(items[i].Text)
		failIf(size > MaxBytes, "ERR the reply is too large; ask for fewer values")
	}
	return Array(items...)
}
