package call

import (
	"encoding/json"

	"limitd/internal/store/data"
)

// Reply is the answer of a [Command], independent of the client's protocol.
type Reply = data.Reply

// The basic types of a [Reply].
const (
	ReplyNull   = data.ReplyNull
	ReplyInt    = data.ReplyInt
	ReplyBulk   = data.ReplyBulk
	ReplyStatus = data.ReplyStatus
	ReplyError  = data.ReplyError
	ReplyArray  = data.ReplyArray
)

// MaxReplies bounds the replies of the data commands and scripts of one batch, in bytes, because
// they must fit in a frame.
const MaxReplies = 2 << 20

// JSONReply returns a value as JSON, in a bulk string.
func JSONReply(v any) Reply {
	b, err := json.Marshal(v)
	if err != nil {
		return Reply{Type: ReplyError, Text: "ERR cannot encode the reply: " + err.Error()}
	}
	return Reply{Type: ReplyBulk, Text: string(b)}
}
