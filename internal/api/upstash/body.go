package upstash

import (
	"bytes"
	"errors"
	"io"
)

// The memory of a request is estimated from its body, before that is parsed.
const (
	bodyCopies  = 4        // the body, its arguments and their encoding, with room to grow
	argMemory   = 96       // for each comma, since any of them may start an argument
	smallMemory = 64 << 10 // so much is never refused
)

var errNoRoom = errors.New("OOM this request and the buffers of all connections exceed resp.max_buffers; nothing was run")

// readBody reads a body, and holds the memory that its request will take as it arrives.
func readBody(r io.Reader, hold func(bytes int) bool) ([]byte, error) {
	return io.ReadAll(&heldReader{r: r, hold: hold})
}

type heldReader struct {
	r      io.Reader
	hold   func(bytes int) bool
	memory int
}

func (h *heldReader) Read(p []byte) (int, error) {
	n, err := h.r.Read(p)
	h.memory += bodyCopies*n + argMemory*bytes.Count(p[:n], []byte(","))
	if h.memory > smallMemory && !h.hold(h.memory) {
		return 0, errNoRoom
	}
	return n, err
}
