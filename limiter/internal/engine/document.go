package engine

import (
	"cmp"
	"strconv"
	"time"

	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
)

// Policies returns the document that this node has applied, and its version. It waits if
// that is being compiled.
func (e *Engine) Policies() (*policy.Document, int64) {
	doc, version := e.appliedDocument(document.UntilCompiled)
	return doc.Document, version
}

// RecentPolicies is Policies for the path of a check. While a large document is being
// compiled, it returns the one before.
func (e *Engine) RecentPolicies() *policy.Document {
	doc, _ := e.appliedDocument(document.Briefly)
	if doc.Err == document.ErrCompiling {
		doc = cmp.Or(e.compiler.Current(), doc)
	}
	return doc.Document
}

// StartCompiling has the applied document compiled, without waiting for it. The first call
// after the compilation puts the document in use.
func (e *Engine) StartCompiling() (unfinished bool) {
	doc, _ := e.appliedDocument(0)
	return doc.Err == document.ErrCompiling
}

func (e *Engine) appliedDocument(patience time.Duration) (*policy.Compiled, int64) {
	if doc, version := document.Cached(e.f.Table(), e.compiler); doc != nil {
		return doc, version
	}
	documents := &e.read(0).documents
	documents.Patience = patience
	return documents.Current(), documents.Version()
}

// CheckDocument compiles a policy document, so that applying it need not. The error is a
// policy.Problems.
func (e *Engine) CheckDocument(text []byte) error {
	return document.Compile(e.compiler, text).Refusal(true)
}

// CheckProposal is CheckDocument for a call that sets the document. It also notes the feature level
// that the call needs, which an older leader could not tell.
func (e *Engine) CheckProposal(c *call.Call) error {
	e.compileProposal(c)
	return call.Proposed(c).Refusal(true)
}

func (e *Engine) compileProposal(c *call.Call) {
	var text []byte
	q, _ := request.Decode(c.Body.Args) // the round reports a missing argument
	switch q := q.(type) {
	case *request.SetPolicies:
		text = q.Text
	case *request.RollBack:
		version, _ := strconv.ParseInt(q.Version, 10, 64)
		text = e.read(0).documents.Text(version)
	}
	call.SetProposed(c, document.Compile(e.compiler, text))
}

// MayCompile reports whether CompileFor may have to wait.
func (e *Engine) MayCompile(calls []call.Call) bool {
	reads := false
	for i := range calls {
		if call.Proposes(&calls[i]) {
			return true
		}
		reads = reads || call.ReadsDocument(&calls[i])
	}
	return reads && e.StartCompiling()
}

// CompileFor waits until the policy documents that the calls need in their round are compiled.
func (e *Engine) CompileFor(calls []call.Call) {
	if !e.MayCompile(calls) {
		return
	}
	for i := range calls {
		if c := &calls[i]; call.Proposes(c) {
			e.compileProposal(c)
		} else if call.ReadsDocument(c) {
			e.appliedDocument(document.UntilCompiled)
		}
	}
}
