package engine

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"math"
	"strconv"
	"time"

	"limitd/internal/policy"
)

// Compiling a large document takes much longer than a round. It is therefore left to a
// Compiler, and only the calls that need its result wait for it, before they queue.

// Document is a compiled policy document, or the reason why its text does not compile.
type Document struct {
	*policy.Document // empty if Err is set
	Sum              [sha256.Size]byte
	Err              error
}

// Compiler compiles documents and caches them by their hash. A version number would not do:
// the entry that sets it may be rejected, and the number used again.
type Compiler interface {
	// Compiled returns the document with a hash, or nil if it is not ready patience after its
	// compilation began. It calls text only for a document that it does not know.
	Compiled(sum [sha256.Size]byte, text func() []byte, patience time.Duration) *Document
	// Use notes that a document was read from the state, and Current returns the last such, or nil.
	Use(*Document)
	Current() *Document
}

func (e *Engine) compile(text []byte) *Document {
	return e.docs.Compiled(sha256.Sum256(text), func() []byte { return text }, UntilCompiled)
}

var (
	noDocument   = &Document{Document: &policy.Document{}}
	errCompiling = errors.New("TRYAGAIN this node is compiling the policy document; nothing was changed, retry")
)

// How long after it began a reader waits for a compilation. A round does not wait.
const (
	briefly       = 10 * time.Millisecond // enough for a document of ordinary size
	UntilCompiled = time.Duration(math.MaxInt64)
)

// refusal says why the document cannot be put in force. One that was stored before is accepted
// without its unsafe settings.
func (doc *Document) refusal(isNew bool) error {
	if isNew && doc.Unsafe != nil {
		return doc.Unsafe
	}
	return doc.Err
}

// CheckDocument compiles a policy document, so that applying it need not. The error is a
// policy.Problems.
func (e *Engine) CheckDocument(text []byte) error { return e.compile(text).refusal(true) }

// CheckProposal is CheckDocument for a CommandPolicySet. It also notes the feature level that
// the call needs, which an older leader could not tell.
func (e *Engine) CheckProposal(c *Call) error {
	e.compileProposal(c)
	return c.Body.document.refusal(true)
}

// proposes reports whether the call replaces the document.
func (c *Call) proposes() bool {
	return c.Op == Command && len(c.Body.Args) > 1 && (string(c.Body.Args[0]) == CommandPolicySet || string(c.Body.Args[0]) == CommandPolicyRollback)
}

func (e *Engine) compileProposal(c *Call) {
	text := c.Body.Args[1]
	if string(c.Body.Args[0]) == CommandPolicyRollback {
		version, _ := strconv.ParseInt(string(text), 10, 64)
		text = e.reader(0).documentText(version)
	}
	c.Body.document = e.compile(text)
}

// readsDocument reports whether the call is decided under the current document.
func (c *Call) readsDocument() bool {
	if c.Op == Command && len(c.Body.Args) > 0 && !c.proposes() {
		return bytes.HasPrefix(c.Body.Args[0], []byte("policy.")) || string(c.Body.Args[0]) == CommandSignal
	}
	return c.Op == Check || c.anySub((*Call).readsDocument)
}

// MayCompile reports whether CompileFor may have to wait.
func (e *Engine) MayCompile(calls []Call) bool {
	reads := false
	for i := range calls {
		switch c := &calls[i]; {
		case c.undecodable:
		case c.proposes():
			return true
		case c.readsDocument():
			reads = true
		}
	}
	if !reads {
		return false
	}
	doc, _ := e.applied(0)
	return doc.Err == errCompiling
}

// CompileFor waits for the documents that the calls need in their round.
func (e *Engine) CompileFor(calls []Call) {
	if !e.MayCompile(calls) {
		return
	}
	for i := range calls {
		switch c := &calls[i]; {
		case c.undecodable:
		case c.proposes():
			e.compileProposal(c)
		case c.readsDocument():
			e.applied(UntilCompiled)
		}
	}
}

// StartCompiling has the applied document compiled, without waiting for it.
func (e *Engine) StartCompiling() { e.applied(0) }
