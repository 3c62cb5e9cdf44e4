package engine

import (
	"bytes"
	"fmt"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/base/pubsub"
	"limitd/internal/store/data"
)

// Names of the [Command] operations that publish. A channel is authorized and bounded like a key.
const (
	CommandPublish      = "publish"  // channel, message: the channel's subscribers on the leader
	CommandShardPublish = "spublish" // the same for a shard channel
)

// reservedChannels begin the names on which clients expect only the server to publish.
var reservedChannels = []string{"+switch-master", "__sentinel__:", "__redis__:"}

func init() {
	for name, kind := range map[string]pubsub.Kind{CommandPublish: pubsub.Channel, CommandShardPublish: pubsub.Shard} {
		commands[name] = &command{
			since: fsm.VersionMessages, needs: auth.MayData, keys: 1, args: 2, inScripts: exactly(2),
			run: func(r *Round, _ *Call, args [][]byte) Reply { return r.publish(kind, args[0], args[1]) },
		}
	}
}

func (r *Round) publish(kind pubsub.Kind, channel, message []byte) Reply {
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
	if r.e.cfg.Subscribers == nil {
		return data.Int(0)
	}
	return data.Int(r.e.cfg.Subscribers(kind, string(channel)))
}
