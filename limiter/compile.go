package limiter

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/policy"
)

// Compiling a large document takes much longer than a round. It therefore runs on a goroutine
// of its own, and only the calls that need its result wait for it, before they queue.

// compiled is a document, or the reason why its text does not compile. Document and err are
// set when done is closed.
type compiled struct {
	*policy.Document
	sum [sha256.Size]byte
	err error

	began time.Time
	done  chan struct{}
}

var (
	noDocument   = &compiled{Document: &policy.Document{}}
	errCompiling = errors.New("TRYAGAIN this node is compiling the policy document; nothing was changed, retry")
)

// How long after it began a reader waits for a compilation. A round does not wait.
const (
	briefly       = 10 * time.Millisecond // enough for a document of ordinary size
	untilCompiled = time.Duration(math.MaxInt64)
)

// await reports whether the compilation is done.
func (doc *compiled) await(patience time.Duration) bool {
	if left := patience - time.Since(doc.began); left > 0 {
		select {
		case <-doc.done:
		case <-time.After(left):
		}
	}
	select {
	case <-doc.done:
		return true
	default:
		return false
	}
}

// refusal says why the document cannot be put in force. One that was stored before is accepted
// without its unsafe settings.
func (doc *compiled) refusal(isNew bool) error {
	if isNew && doc.Unsafe != nil {
		return doc.Unsafe
	}
	return doc.err
}

// keptDocuments bounds the compiled documents beside the current one.
const keptDocuments = 3

// documents caches compiled documents by their hash. A version number would not do: the
// entry that sets it may be rejected, and the number used again.
type documents struct {
	current atomic.Pointer[compiled] // the last that was read from the state

	mu     sync.Mutex
	recent []*compiled // newest first

	load func([]byte) (*policy.Document, error) // for tests; nil: policy.Load
}

// find returns the compilation of a text, which may still be running, or nil.
func (d *documents) find(sum [sha256.Size]byte) *compiled {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.findLocked(sum)
}

func (d *documents) findLocked(sum [sha256.Size]byte) *compiled {
	if doc := d.current.Load(); doc != nil && doc.sum == sum {
		return doc
	}
	if i := slices.IndexFunc(d.recent, func(doc *compiled) bool { return doc.sum == sum }); i >= 0 {
		return d.recent[i]
	}
	return nil
}

func (d *documents) keepLocked(doc *compiled) {
	others := slices.DeleteFunc(d.recent, func(other *compiled) bool { return other == doc })
	d.recent = append([]*compiled{doc}, others[:min(len(others), keptDocuments-1)]...)
}

// use makes a document the current one. It keeps the one before, because a round reads a new
// version before the applied state has it.
func (d *documents) use(doc *compiled) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if before := d.current.Swap(doc); before != nil {
		d.keepLocked(before)
	}
}

// start begins to compile a text, unless that has been done.
func (d *documents) start(text []byte) *compiled {
	sum := sha256.Sum256(text)
	d.mu.Lock()
	defer d.mu.Unlock()
	if doc := d.findLocked(sum); doc != nil {
		return doc
	}
	doc, load := &compiled{sum: sum, began: time.Now(), done: make(chan struct{})}, policy.Load
	if d.load != nil {
		load = d.load
	}
	d.keepLocked(doc)
	go func() {
		defer close(doc.done)
		doc.Document, doc.err = load(text)
		if doc.err != nil {
			doc.Document = noDocument.Document
		}
	}()
	return doc
}

func (d *documents) compile(text []byte) *compiled {
	doc := d.start(text)
	<-doc.done
	return doc
}

// watchStep is how often a node looks whether it has applied a new document.
const watchStep = 50 * time.Millisecond

// watchDocument compiles each document that this node applies, so that neither its next check
// nor its election finds that still to do.
func (l *Limiter) watchDocument() {
	defer l.stopped.Done()
	tick := time.NewTicker(watchStep)
	defer tick.Stop()
	for {
		select {
		case <-l.stop:
			return
		case <-tick.C:
			l.applied(0)
		}
	}
}

// CheckDocument compiles a policy document, so that applying it need not. The error is a
// policy.Problems.
func (l *Limiter) CheckDocument(text []byte) error { return l.docs.compile(text).refusal(true) }

// CheckProposal is CheckDocument for a CommandPolicySet. It also notes the feature level that
// the call needs, which an older leader could not tell.
func (l *Limiter) CheckProposal(c *Call) error {
	l.compileProposal(c)
	return c.Body.document.refusal(true)
}

// proposes reports whether the call replaces the document.
func (c *Call) proposes() bool {
	return c.Op == Command && len(c.Body.Args) > 1 && (string(c.Body.Args[0]) == CommandPolicySet || string(c.Body.Args[0]) == CommandPolicyRollback)
}

func (l *Limiter) compileProposal(c *Call) {
	text := c.Body.Args[1]
	if string(c.Body.Args[0]) == CommandPolicyRollback {
		version, _ := strconv.ParseInt(string(text), 10, 64)
		text = l.reader().documentText(version)
	}
	c.Body.document = l.docs.compile(text)
}

// readsDocument reports whether the call is decided under the current document.
func (c *Call) readsDocument() bool {
	if c.Op == Command && len(c.Body.Args) > 0 && !c.proposes() {
		return bytes.HasPrefix(c.Body.Args[0], []byte("policy.")) || string(c.Body.Args[0]) == CommandSignal
	}
	return c.Op == Check || c.anySub((*Call).readsDocument)
}

// mayCompile reports whether compileFor may have to wait.
func (l *Limiter) mayCompile(calls []Call) bool {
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
	doc, _ := l.applied(0)
	return doc.err == errCompiling
}

// compileFor waits for the documents that the calls need in their round.
func (l *Limiter) compileFor(calls []Call) {
	if !l.mayCompile(calls) {
		return
	}
	for i := range calls {
		switch c := &calls[i]; {
		case c.undecodable:
		case c.proposes():
			l.compileProposal(c)
		case c.readsDocument():
			l.applied(untilCompiled)
		}
	}
}
