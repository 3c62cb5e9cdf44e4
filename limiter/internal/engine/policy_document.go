package engine

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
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

// documentKey has all versions as its records, so an entry changes them under one lock.
func (r *Round) documentKey() txn.Key { return r.system.Key(record.SystemSpace, record.DocumentKey) }

// document returns the current document and sets r.version. Both stay fixed for the round,
// unless the round itself replaces them.
func (r *Round) document() *Document {
	if r.doc != nil {
		return r.doc
	}
	b, _, _ := r.system.Get(r.documentKey(), record.HeadSubkey)
	head, err := record.DecodeDocumentHead(b)
	r.doc, r.version = noDocument, head.Version
	if err != nil { // there is none, and applying one replaces the head
		return r.doc
	}
	sum := head.Sum
	if r.doc = r.e.docs.Current(); r.doc != nil && r.doc.Sum == sum {
		return r.doc
	}
	version := r.version
	r.doc = r.e.docs.Compiled(sum, func() []byte { return r.documentText(version) }, r.patience)
	if r.doc == nil {
		r.doc = &Document{Document: noDocument.Document, Sum: sum, Err: errCompiling}
		return r.doc
	}
	r.e.docs.Use(r.doc)
	return r.doc
}

// usableDocument is document, but fails the call if this node cannot decide under it.
func (r *Round) usableDocument(c *Call) *Document {
	doc := r.document()
	if doc.Err == errCompiling {
		c.fail(TryAgain, errCompiling.Error())
	} else if doc.Err != nil {
		c.fail(Unsupported, "ERR this node cannot read the stored policies; apply the document again: "+doc.Err.Error())
	}
	return doc
}

// documentText returns a copy of a version's text, or nil.
func (r *Round) documentText(version int64) (text []byte) {
	r.system.View(r.documentKey(), record.TextSubkey(version), func(v txn.Value) { text = slices.Clone(v.Head) })
	r.tx.Listed += len(text) / 256
	return text
}

// storedText is documentText for a version that a caller names. An empty name is the current one.
func (r *Round) storedText(c *Call, name []byte) (text []byte, version int64) {
	r.document()
	if version, _ = strconv.ParseInt(string(name), 10, 64); len(name) == 0 {
		return r.documentText(r.version), r.version
	}
	if text = r.documentText(version); text == nil {
		c.fail(NoPolicy, fmt.Sprintf("ERR there is no policy version %.24q: the current one is %d, and the last %d are kept", name, r.version, KeptVersions))
	}
	return text, version
}

// setPolicies takes the text, the user, the expected version or "", and optionally a message.
func (r *Round) setPolicies(c *Call, args [][]byte) Reply {
	if r.document(); len(args[2]) > 0 && string(args[2]) != strconv.FormatInt(r.version, 10) {
		c.fail(Conflict, fmt.Sprintf("ERR the policy version is %d, not %.24s; nothing was changed", r.version, args[2]))
		return Reply{}
	}
	return r.storeDocument(c, args[0], PolicyVersion{User: string(args[1]), Message: string(c.message())})
}

// message returns the message of a CommandPolicySet. Releases below level 4 would drop it.
func (c *Call) message() []byte {
	if args := c.Body.Args; len(args) > 4 && string(args[0]) == CommandPolicySet {
		return args[4]
	}
	return nil
}

// rollBack takes the version and the user.
func (r *Round) rollBack(c *Call, args [][]byte) Reply {
	text, version := r.storedText(c, args[0])
	if c.Status != OK {
		return Reply{}
	}
	return r.storeDocument(c, text, PolicyVersion{User: string(args[1]), RollbackOf: version})
}

// storeDocument makes text the next version, unless it is the current text. It ignores
// limits.max_memory, because a new policy may be the remedy.
func (r *Round) storeDocument(c *Call, text []byte, v PolicyVersion) Reply {
	doc := c.Body.document
	if doc == nil && r.patience == UntilCompiled { // offline, where calls are not prepared
		doc = r.e.compile(text)
	}
	if doc == nil || doc.Sum != sha256.Sum256(text) {
		c.fail(TryAgain, errCompiling.Error())
		return Reply{}
	}
	if err := doc.refusal(v.RollbackOf == 0); err != nil {
		c.fail(Invalid, "ERR "+err.Error())
		return Reply{}
	}
	if doc.Sum == r.document().Sum {
		return Reply{Type: ReplyInt, Int: r.version}
	}
	v.Version, v.SHA256, v.Bytes = r.version+1, hex.EncodeToString(doc.Sum[:]), len(text)
	v.Time = time.Unix(0, r.tx.Date()).UTC().Truncate(time.Millisecond)
	k := r.documentKey()
	r.put(c, k, record.HeadSubkey, record.DocumentHead{Version: v.Version, Sum: doc.Sum}.Append(nil), forever)
	r.put(c, k, record.VersionSubkey(v.Version), []byte(jsonReply(v).Text), forever)
	r.put(c, k, record.TextSubkey(v.Version), text, forever)
	r.remove(c, k, record.VersionSubkey(v.Version-KeptVersions))
	r.remove(c, k, record.TextSubkey(v.Version-KeptVersions))
	e := Event{Type: EventPolicy, Value: v.Version, User: v.User, Note: v.Message, Detail: fmt.Sprint("version ", v.Version)}
	if v.RollbackOf > 0 {
		e.Detail += fmt.Sprint(", a rollback to ", v.RollbackOf)
	}
	r.emit(c, e)
	r.extendTotals(r.document().Document, doc.Document)
	r.doc = nil
	r.e.docs.Use(doc)
	return Reply{Type: ReplyInt, Int: v.Version}
}

// getPolicies replies with the version and its text.
func (r *Round) getPolicies(c *Call, args [][]byte) Reply {
	text, version := r.storedText(c, args[0])
	return Reply{Type: ReplyArray, Items: []Reply{{Type: ReplyInt, Int: version}, {Type: ReplyBulk, Text: string(text)}}}
}

// listPolicies lists none for a document that does not compile, so that tools can replace it.
func (r *Round) listPolicies(c *Call, _ [][]byte) Reply {
	if r.document().Err == errCompiling {
		c.fail(TryAgain, errCompiling.Error())
	}
	return jsonReply(r.document().Names())
}

// policyHistory replies with the stored versions, newest first.
func (r *Round) policyHistory(*Call, [][]byte) Reply {
	r.document()
	all := []json.RawMessage{}
	for v := r.version; v > max(0, r.version-KeptVersions); v-- {
		b, _, _ := r.tx.Get(r.documentKey(), record.VersionSubkey(v))
		all = append(all, slices.Clone(b))
	}
	return jsonReply(all)
}

func jsonReply(v any) Reply {
	b, err := json.Marshal(v)
	if err != nil {
		return Reply{Type: ReplyError, Text: "ERR cannot encode the reply: " + err.Error()}
	}
	return Reply{Type: ReplyBulk, Text: string(b)}
}

// Policies returns the document that this node has applied, and its version. It waits if
// that is being compiled.
func (e *Engine) Policies() (*policy.Document, int64) {
	doc, version := e.applied(UntilCompiled)
	return doc.Document, version
}

// RecentPolicies is Policies for the path of a check. While a large document is being
// compiled, it returns the one before.
func (e *Engine) RecentPolicies() *policy.Document {
	doc, _ := e.applied(briefly)
	if doc.Err == errCompiling {
		doc = cmp.Or(e.docs.Current(), doc)
	}
	return doc.Document
}

func (e *Engine) applied(patience time.Duration) (*Document, int64) {
	tab := e.f.Table()
	b, _, found := tab.Get(tab.Hash(record.SystemSpace, record.DocumentKey), record.SystemSpace, record.DocumentKey, record.HeadSubkey, make([]byte, 0, 64))
	if !found {
		return noDocument, 0
	}
	head, err := record.DecodeDocumentHead(b)
	if doc := e.docs.Current(); doc != nil && err == nil && head.Sum == doc.Sum {
		return doc, head.Version
	}
	r := e.reader(0)
	r.patience = patience
	doc := r.document()
	return doc, r.version
}

// previousLimits is the defect policy-versions-mixed.
func (r *Round) previousLimits(p *policy.Policy, s *step) {
	if old := r.e.compile(r.documentText(r.version - 1)).Policies[p.Name]; old != nil {
		if rule, err := old.Rule(s.Rule.Name); err == nil {
			s.limits = rule.Limits
		}
	}
}
