package service

import (
	"sync"

	"limitd/limiter"
)

var chunks = sync.Pool{New: func() any { return new(limiter.Chunk) }}

// NewCall returns a batch of one call, for front ends without pipelines. Pass the batch to
// [Recycle] when its answer is no longer needed.
func NewCall(op limiter.Op) (*limiter.Chunk, *limiter.Call) {
	chunk := chunks.Get().(*limiter.Chunk)
	call := chunk.Add()
	call.Op = op
	return chunk, call
}

// Recycle takes back a batch from [NewCall].
func Recycle(chunk *limiter.Chunk) {
	chunk.Reset()
	chunks.Put(chunk)
}
