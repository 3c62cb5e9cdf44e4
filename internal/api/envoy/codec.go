package envoy

import (
	"encoding/hex"
	"slices"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// anyBytes is the protobuf codec, but accepts descriptor values that are not UTF-8. They come
// from an end user's headers, and Envoy admits a request whose call fails.
type anyBytes struct{ encoding.CodecV2 }

// valuePath is the field numbers of descriptors, entries and value.
var valuePath = []protowire.Number{2, 1, 2}

func (c anyBytes) Unmarshal(data mem.BufferSlice, v any) error {
	err := c.CodecV2.Unmarshal(data, v)
	q, isRequest := v.(*rls.RateLimitRequest)
	if err == nil || !isRequest {
		return err
	}
	if proto.Unmarshal(inHex(data.Materialize(), valuePath), q) != nil {
		return err
	}
	for _, d := range q.Descriptors {
		for _, e := range d.Entries {
			raw, _ := hex.DecodeString(e.Value)
			e.Value = string(raw)
		}
	}
	return nil
}

// inHex returns a message with the fields at a path in hexadecimal. It copies what it cannot parse.
func inHex(message []byte, path []protowire.Number) (out []byte) {
	if len(path) == 0 {
		return hex.AppendEncode(nil, message)
	}
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return slices.Concat(out, message)
		}
		field := message[:size]
		message = message[size:]
		if number != path[0] || kind != protowire.BytesType {
			out = append(out, field...)
			continue
		}
		_, _, tag := protowire.ConsumeTag(field)
		content, _ := protowire.ConsumeBytes(field[tag:])
		out = protowire.AppendBytes(append(out, field[:tag]...), inHex(content, path[1:]))
	}
	return out
}
