package document_test

import (
	"crypto/sha256"
	"slices"
	"testing"
	"time"

	"limitd/internal/policy"
	"limitd/limiter/internal/check/checktest"
	"limitd/limiter/internal/document"
)

const (
	first  = `policy.a.rule = {name = "r", by = "user", limits = "1/1h"}`
	second = `policy.b.rule = {name = "r", by = "user", limits = "1/1h"}`
)

func TestEarlierVersionsAreKept(t *testing.T) {
	db := checktest.New(t, first)
	db.Apply(second)
	if names, v := db.Documents.Current().Names(), db.Documents.Version(); v != 2 || !slices.Equal(names, []string{"b"}) {
		t.Errorf("version %d has %v, want version 2 with b", v, names)
	}
	if text, _, err := db.Documents.Named("1"); err != nil || string(text) != first {
		t.Errorf("version 1 is %q, error %v", text, err)
	}
	for range document.KeptVersions - 1 {
		db.Apply(second)
	}
	if _, _, err := db.Documents.Named("1"); err == nil {
		t.Errorf("version 1 is still stored at version %d", db.Documents.Version())
	}
}

func TestARollbackOfTheTransactionRestoresTheDocument(t *testing.T) {
	db := checktest.New(t, first)
	db.Documents.Patience = document.UntilCompiled
	doc, err := db.Documents.Accept([]byte(second), nil, true)
	db.Must(err)

	sp := db.Tx.Savepoint()
	db.Must(db.Documents.Replace(doc, []byte(second), &document.PolicyVersion{}))
	if _, err := db.Documents.Policy([]byte("b")); err != nil {
		t.Errorf("the transaction does not see its own document: %v", err)
	}
	db.Tx.Rollback(sp)
	if _, err := db.Documents.Policy([]byte("a")); err != nil || db.Documents.Version() != 1 {
		t.Errorf("version %d after the rollback, error %v", db.Documents.Version(), err)
	}
}

// slowCompiler never finishes.
type slowCompiler struct{ checktest.Compiler }

func (*slowCompiler) Compiled([sha256.Size]byte, func() []byte, time.Duration) *policy.Compiled {
	return nil
}

func TestADocumentThatIsBeingCompiledAsksForARetry(t *testing.T) {
	documents := document.New(checktest.New(t, first).Tx, &slowCompiler{})
	if _, err := documents.Policy([]byte("a")); err != document.ErrCompiling {
		t.Errorf("error %v, want ErrCompiling", err)
	}
}
