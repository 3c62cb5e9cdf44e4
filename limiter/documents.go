package limiter

import (
	"crypto/sha256"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/policy"
	"limitd/limiter/internal/chore"
)

// keptDocuments bounds the compiled documents beside the current one.
const keptDocuments = 3

// documents is the node's document.Compiler. Each compilation has a goroutine of its own.
type documents struct {
	current atomic.Pointer[policy.Compiled]

	mu     sync.Mutex
	recent []*compilation // newest first

	load func([]byte) (*policy.Document, error) // for tests; nil: policy.Load
}

// compilation is a document of which only the hash is set until done is closed.
type compilation struct {
	*policy.Compiled
	began time.Time
	done  chan struct{}
}

func (d *documents) Current() *policy.Compiled { return d.current.Load() }

// Use keeps the document before, because a round reads a new version before the applied state has it.
func (d *documents) Use(doc *policy.Compiled) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if before := d.current.Swap(doc); before != nil {
		job := &compilation{Compiled: before, done: make(chan struct{})}
		close(job.done)
		d.keepLocked(job)
	}
}

func (d *documents) Compiled(sum [sha256.Size]byte, text func() []byte, patience time.Duration) *policy.Compiled {
	if doc := d.current.Load(); doc != nil && doc.Sum == sum {
		return doc
	}
	d.mu.Lock()
	job := d.findLocked(sum)
	d.mu.Unlock()
	if job == nil {
		job = d.start(text())
	}
	if job.Sum != sum || !job.await(patience) { // the text may have been replaced meanwhile
		return nil
	}
	return job.Compiled
}

func (d *documents) findLocked(sum [sha256.Size]byte) *compilation {
	if i := slices.IndexFunc(d.recent, func(job *compilation) bool { return job.Sum == sum }); i >= 0 {
		return d.recent[i]
	}
	return nil
}

func (d *documents) keepLocked(job *compilation) {
	others := slices.DeleteFunc(d.recent, func(other *compilation) bool { return other.Sum == job.Sum })
	d.recent = append([]*compilation{job}, others[:min(len(others), keptDocuments-1)]...)
}

// start begins to compile a text, unless that has been done.
func (d *documents) start(text []byte) *compilation {
	sum := sha256.Sum256(text)
	d.mu.Lock()
	defer d.mu.Unlock()
	if job := d.findLocked(sum); job != nil {
		return job
	}
	job, load := &compilation{&policy.Compiled{Sum: sum}, time.Now(), make(chan struct{})}, policy.Load
	if d.load != nil {
		load = d.load
	}
	d.keepLocked(job)
	go func() {
		defer close(job.done)
		doc, err := load(text)
		if err != nil {
			doc = &policy.Document{}
		}
		job.Document, job.Err = doc, err
	}()
	return job
}

// await reports whether the compilation is done.
func (job *compilation) await(patience time.Duration) bool {
	if left := patience - time.Since(job.began); left > 0 {
		select {
		case <-job.done:
		case <-time.After(left):
		}
	}
	select {
	case <-job.done:
		return true
	default:
		return false
	}
}

// watchStep is how soon after applying an entry a node looks for a new document.
const watchStep = 50 * time.Millisecond

// watchDocument compiles each document that this node applies, so that neither its next check
// nor its election finds that still to do.
func (l *Limiter) watchDocument() {
	defer l.stopped.Done()
	look := chore.New()
	l.f.OnAdvance(look.Request)
	look.Request() // the state may have a document already
	look.Run(watchStep, l.stop, l.engine.StartCompiling)
}
