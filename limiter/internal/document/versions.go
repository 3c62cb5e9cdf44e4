package document

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// KeptVersions is how many versions of the policy document are stored.
const KeptVersions = 20

// PolicyVersion describes a stored version of the document.
type PolicyVersion struct {
	Version    int64     `json:"version"`
	Time       time.Time `json:"time"`
	User       string    `json:"user"`
	SHA256     string    `json:"sha256"`
	Bytes      int       `json:"bytes"`
	RollbackOf int64     `json:"rollback_of,omitempty"`
	Message    string    `json:"message,omitempty"`
}

// Text returns a copy of a version's text, or nil.
func (s *Store) Text(version int64) (text []byte) {
	s.tx.System().View(s.key(), record.TextSubkey(version), func(v txn.Value) { text = slices.Clone(v.Head) })
	s.tx.Listed += len(text) / 256
	return text
}

// Named returns the text and the number of a version that a caller gives in decimal. An empty
// name stands for the current version.
func (s *Store) Named(name string) (text []byte, version int64, _ error) {
	current := s.Version()
	if name == "" {
		return s.Text(current), current, nil
	}
	version, _ = strconv.ParseInt(name, 10, 64)
	text = s.Text(version)
	if text == nil {
		return nil, 0, call.Errorf(call.NoPolicy, "ERR there is no policy version %.24q: the current one is %d, and the last %d are kept",
			name, current, KeptVersions)
	}
	return text, version, nil
}

// History returns the [PolicyVersion] of each stored version, newest first.
func (s *Store) History() []json.RawMessage {
	current, all := s.Version(), []json.RawMessage{}
	for v := current; v > max(0, current-KeptVersions); v-- {
		b, _, _ := s.tx.Get(s.key(), record.VersionSubkey(v))
		all = append(all, slices.Clone(b))
	}
	return all
}

// Accept returns the compiled form of a text that is to be put in force, or why it cannot be.
// prepared is what the caller has had compiled before the round, and may be nil. isNew is false for
// a rollback.
func (s *Store) Accept(text []byte, prepared *policy.Compiled, isNew bool) (*policy.Compiled, error) {
	doc := prepared
	if doc == nil && s.Patience == UntilCompiled { // offline, where calls are not prepared
		doc = Compile(s.compiler, text)
	}
	if doc == nil || doc.Sum != sha256.Sum256(text) {
		return nil, ErrCompiling
	}
	if err := doc.Refusal(isNew); err != nil {
		return nil, call.Errorf(call.Invalid, "ERR %v", err)
	}
	return doc, nil
}

// Replace stores an accepted document as the next version, and completes v, which has its user and
// message. It ignores limits.max_memory, because a new policy may be the remedy.
func (s *Store) Replace(doc *policy.Compiled, text []byte, v *PolicyVersion) error {
	v.Version = s.Version() + 1
	v.SHA256 = hex.EncodeToString(doc.Sum[:])
	v.Bytes = len(text)
	v.Time = state.DateOf(s.tx.Date())
	description, err := json.Marshal(v)
	if err != nil {
		return err
	}
	k := s.key()
	put := func(subkey, value []byte) error { return s.tx.Store(state.Unbounded, k, subkey, value, record.Forever) }
	err = cmp.Or(
		put(record.HeadSubkey, record.DocumentHead{Version: v.Version, Sum: doc.Sum}.Append(nil)),
		put(record.VersionSubkey(v.Version), description),
		put(record.TextSubkey(v.Version), text),
		s.tx.Remove(k, record.VersionSubkey(v.Version-KeptVersions)),
		s.tx.Remove(k, record.TextSubkey(v.Version-KeptVersions)),
	)
	s.current = nil
	s.compiler.Use(doc)
	return err
}
