// Package service is the only way from a front end to the limiter and the cluster.
//
// A front end parses its protocol, authenticates against [Service.Users], and passes the
// user with every request. The service checks permissions and arguments itself, so a front
// end that omits a check cannot bypass it. Front ends may check earlier, to answer in their
// protocol's own words.
package service

import (
	"cmp"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"limitd/algo"
	"limitd/internal/auth"
	"limitd/internal/base/pubsub"
	"limitd/internal/base/refusal"
	"limitd/internal/service/admin"
	"limitd/internal/service/metrics"
	"limitd/limiter"
)

// Limiter decides calls; [limiter.Limiter] is one. Its methods are called concurrently.
type Limiter interface {
	Do(*limiter.Chunk)
	Parse(expr []byte) (algo.Limit, error)
	Size(ns uint8) int
	Scan(ns uint8, cursor uint64, count int) ([][]byte, uint64)
	Memory(ns uint8, key []byte) int64 // about the bytes of a key's records on this node; 0: none
	Stats() limiter.Stats
}

// Config configures a service.
type Config struct {
	Users   []auth.User   // none: no password is required
	MaxKey  int           // bytes of a key
	MaxHold time.Duration // 0: 24 hours
	Async   bool          // the durability of users who set none
	Log     *slog.Logger  // for the audit log; may be nil
}

// Service is shared by all front ends of a node. It is safe for concurrent use.
type Service struct {
	Users    *auth.Store
	Metrics  *metrics.Registry
	Refusals *refusal.Log

	limiter Limiter
	admin   admin.Admin
	maxKey  int
	maxHold time.Duration
	async   bool
	full    *limiter.Limiter // limiter as its concrete type; nil for another implementation
	silent  *pubsub.Broker   // the broker to use if full is nil
	log     *slog.Logger

	downloads atomic.Int32 // open backups

	webhooks atomic.Pointer[func() []limiter.WebhookVitals]

	reviews    chan struct{} // a semaphore
	reviewTime time.Duration
}

// New returns a service over a node's limiter and administration.
func New(cfg Config, l Limiter, a admin.Admin) *Service {
	full, _ := l.(*limiter.Limiter)
	s := &Service{
		Users: auth.NewStore(cfg.Users), Metrics: &metrics.Registry{}, limiter: l, admin: a, full: full,
		maxKey: cfg.MaxKey, maxHold: cmp.Or(cfg.MaxHold, 24*time.Hour), async: cfg.Async, log: cfg.Log,
		reviews: make(chan struct{}, maxReviews), reviewTime: maxReviewTime,
	}
	if full != nil {
		full.ReportVitals(s.vitals)
		s.Refusals = full.Refusals
	} else {
		s.Refusals = refusal.NewLog(cfg.Log)
		s.silent = pubsub.New(func() (int64, bool) { return 0, true })
	}
	return s
}

// Do answers the calls on behalf of u. If any is forbidden or invalid, it runs none and
// returns the reason.
func (s *Service) Do(u *auth.User, chunk *limiter.Chunk) error {
	if u == nil {
		return auth.ErrNoAuth
	}
	if err := s.admit(u, chunk.Calls, false); err != nil {
		return err
	}
	s.limiter.Do(chunk)
	s.auditCalls(u, chunk.Calls, limiter.OK)
	return nil
}

// Async reports whether the calls of u are asynchronous, unless their policy says otherwise.
func (s *Service) Async(u *auth.User) bool {
	if u == nil || u.Durability == "" {
		return s.async
	}
	return u.Durability == "async"
}

// Confirm waits at most d for the commit of writes that were answered early. It reports false
// if any may be lost.
func (s *Service) Confirm(r *limiter.Receipts, d time.Duration) bool {
	return s.full == nil || s.full.Confirm(r, d)
}

// Parse reads a limit expression.
func (s *Service) Parse(expr []byte) (algo.Limit, error) { return s.limiter.Parse(expr) }

// Stats returns the limiter's counters.
func (s *Service) Stats() limiter.Stats { return s.limiter.Stats() }

// IDUsage describes the idempotency keys of u. maxTTL is the longest IDTTL that a call may have.
func (s *Service) IDUsage(u *auth.User) (usage limiter.IDUsage, maxTTL time.Duration) {
	if s.full != nil {
		usage = s.full.IDUsage(limiter.OwnerOf(u.Name))
	}
	return usage, s.maxHold
}

// Status returns this node's view of the cluster.
func (s *Service) Status() admin.Status { return s.admin.Status() }

// maxScan bounds the keys that one Scan visits, and so its memory.
const maxScan = 10000

// Scan visits about count keys of this node from cursor on. It returns those that u may
// use, and the next cursor.
func (s *Service) Scan(u *auth.User, ns uint8, cursor uint64, count int64) ([][]byte, uint64, error) {
	if err := u.Authorize(auth.MayRead | auth.MayData); err != nil {
		return nil, 0, err
	}
	if ns >= limiter.Namespaces {
		return nil, 0, errNamespace
	}
	keys, next := s.limiter.Scan(ns, cursor, int(min(count, maxScan)))
	return slices.DeleteFunc(keys, func(k []byte) bool { return !u.MayUse(k) }), next, nil
}

// Count is the number of keys in a namespace on this node that u may use. For a restricted
// user, it scans the namespace.
func (s *Service) Count(u *auth.User, ns uint8) (n int, err error) {
	if !u.Scoped() {
		return s.database(ns).Keys, nil
	}
	for cursor := uint64(0); ; {
		keys, next, err := s.Scan(u, ns, cursor, maxScan)
		n, cursor = n+len(keys), next
		if cursor == 0 {
			return n, err
		}
	}
}

// TypeOf is the type of a key that Scan has returned.
func (s *Service) TypeOf(ns uint8, key []byte) string {
	if s.full == nil {
		return "limit"
	}
	return s.full.TypeOf(ns, key)
}

// Memory is about the bytes that a key takes on this node. It is 0 if the key is absent or
// hidden from u.
func (s *Service) Memory(u *auth.User, ns uint8, key []byte) int64 {
	if u.Authorize(auth.MayLimit|auth.MayRead, key) != nil || ns >= limiter.Namespaces {
		return 0
	}
	return s.limiter.Memory(ns, key)
}

// Nodes lists the members.
func (s *Service) Nodes(u *auth.User) ([]admin.NodeInfo, error) {
	if err := u.Authorize(auth.MayRead); err != nil {
		return nil, err
	}
	return s.admin.Nodes(), nil
}

// Hashes returns recent values of the chain hash.
func (s *Service) Hashes(u *auth.User) ([]admin.HashPoint, error) {
	if err := u.Authorize(auth.MayRead); err != nil {
		return nil, err
	}
	return s.admin.Hashes(), nil
}

// Change changes the membership or the leader.
func (s *Service) Change(u *auth.User, ch admin.Change) (err error) {
	defer func() { s.Audit(u, "cluster "+string(ch.Op), err, "member", ch.ID, "peer", ch.Peer, "force", ch.Force) }()
	if err := u.Authorize(auth.MayAdmin); err != nil {
		return err
	}
	if err := ch.Check(); err != nil {
		return err
	}
	return s.admin.Change(ch)
}

// Advance moves a manual clock forward.
func (s *Service) Advance(u *auth.User, d time.Duration) error {
	clock, ok := s.admin.(admin.Clock)
	if !ok {
		return admin.ErrNoManualClock
	}
	if err := u.AuthorizeAll(auth.MayAdmin); err != nil {
		return err
	}
	return clock.Advance(d)
}

// SaveSnapshot writes a backup on this node and returns its path.
func (s *Service) SaveSnapshot(u *auth.User) (path string, err error) {
	defer func() { s.Audit(u, "snapshot save", err, "path", path) }()
	if err := u.AuthorizeAll(auth.MayAdmin); err != nil {
		return "", err
	}
	return s.admin.SaveSnapshot()
}
