package scripting

import (
	"bytes"
	"fmt"

	"limitd/internal/base/pubsub"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
)

// reservedChannels begin the names on which clients expect only the server to publish.
var reservedChannels = []string{"+switch-master", "__sentinel__:", "__redis__:"}

func (r *Runner) publish(kind pubsub.Kind, channel, message []byte) call.Reply {
	for _, prefix := range reservedChannels {
		if bytes.HasPrefix(channel, []byte(prefix)) {
			return data.Error("ERR channels that begin with " + prefix + " are reserved for the server")
		}
	}
	if len(message) > data.MaxString {
		return data.Error(fmt.Sprintf("ERR a message has at most %d bytes, not %d", data.MaxString, len(message)))
	}
	if text := r.tx.RoomForData(0); text != "" {
		return data.Error(text)
	}
	if err := r.tx.Publish(uint8(kind), channel, message); err != nil {
		return data.Error("ERR " + err.Error() + "; nothing was published")
	}
	if r.cfg.Subscribers == nil {
		return data.Int(0)
	}
	return data.Int(r.cfg.Subscribers(kind, string(channel)))
}
