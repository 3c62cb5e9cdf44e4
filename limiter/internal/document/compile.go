package document

import (
	"crypto/sha256"
	"math"
	"time"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
)

// Compiler compiles documents and caches them by their hash. A version number would not do:
// the entry that sets it may be rejected, and the number used again.
type Compiler interface {
	// Compiled returns the document with a hash, or nil if it is not ready patience after its
	// compilation began. It calls text only for a document that it does not know.
	Compiled(sum [sha256.Size]byte, text func() []byte, patience time.Duration) *policy.Compiled
	// Use notes that a document was read from the state, and Current returns the last such, or nil.
	Use(*policy.Compiled)
	Current() *policy.Compiled
}

// How long after its start a reader waits for a compilation. A round does not wait.
const (
	Briefly       = 10 * time.Millisecond // enough for a document of ordinary size
	UntilCompiled = time.Duration(math.MaxInt64)
)

// ErrCompiling is the Err of a document that is not ready.
var ErrCompiling error = &call.Error{
	Status: call.TryAgain,
	Text:   "TRYAGAIN this node is compiling the policy document; nothing was changed, retry",
}

// none is the document of a cluster to which none has been applied.
var none = &policy.Compiled{Document: &policy.Document{}}

// Compile waits until a text is compiled.
func Compile(c Compiler, text []byte) *policy.Compiled {
	return c.Compiled(sha256.Sum256(text), func() []byte { return text }, UntilCompiled)
}

// Cached returns the current document of a table and its version, without a transaction. The
// document is nil unless the compiler has it in use.
func Cached(table *fsm.Table, c Compiler) (*policy.Compiled, int64) {
	hash := table.Hash(record.SystemSpace, record.DocumentKey)
	b, _, found := table.Get(hash, record.SystemSpace, record.DocumentKey, record.HeadSubkey, make([]byte, 0, 64))
	if !found {
		return none, 0
	}
	head, err := record.DecodeDocumentHead(b)
	if doc := c.Current(); doc != nil && err == nil && head.Sum == doc.Sum {
		return doc, head.Version
	}
	return nil, 0
}
