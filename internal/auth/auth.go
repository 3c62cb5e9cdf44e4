// Package auth holds users, their permissions, and the delay after a failed login.
package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"limitd/internal/glob"
)

// Permission is a set of command groups.
type Permission uint8

const (
	MayLimit Permission = 1 << iota // charge, refund, reset and read keys
	MayRead                         // read keys, settings, connections and cluster status
	MayAdmin                        // change the cluster, flush, save, disconnect others

	MayAll = MayLimit | MayRead | MayAdmin
)

// DefaultUser is the user of a client that gives only a password.
const DefaultUser = "default"

// User is an account that clients can authenticate as.
type User struct {
	Name     string
	Password [sha256.Size]byte // its SHA-256
	May      Permission
	Keys     []string // glob patterns of the keys that the user may use; nil: all
}

// Anyone is the user of every client when no users are configured.
var Anyone = &User{Name: DefaultUser, May: MayAll}

// Errors of [User.Authorize].
var (
	ErrNoAuth  = errors.New("authentication required")
	ErrCommand = errors.New("this user has no permissions to run the command")
	ErrKey     = errors.New("this user has no permissions to access one of the keys used as arguments")
)

// Unrestricted reports whether the user may do everything.
func (u *User) Unrestricted() bool { return u.May == MayAll && u.Keys == nil }

// Authorize checks that the user has one of the permissions in need, unless that is 0, and
// may use all the keys. A nil user has not authenticated.
func (u *User) Authorize(need Permission, keys ...[]byte) error {
	switch {
	case u == nil:
		return ErrNoAuth
	case need != 0 && need&u.May == 0:
		return ErrCommand
	}
	for _, key := range keys {
		if !u.MayUse(key) {
			return ErrKey
		}
	}
	return nil
}

// MayUse reports whether a key matches the user's patterns.
func (u *User) MayUse(key []byte) bool {
	for _, pattern := range u.Keys {
		if glob.Match([]byte(pattern), key) {
			return true
		}
	}
	return u.Keys == nil
}

// Store holds the users of a node. It is safe for concurrent use.
type Store struct {
	Failures Failures // call Wait before answering a failed login

	users  map[string]*User
	failed atomic.Uint64
}

// NewStore returns a store of the users.
func NewStore(users []User) *Store {
	s := &Store{users: map[string]*User{}, Failures: Failures{Pause: time.Sleep, now: time.Now, of: map[netip.Addr]failure{}}}
	for _, u := range users {
		s.users[u.Name] = &u
	}
	return s
}

// Open reports whether no users are configured, so that every client is [Anyone].
func (s *Store) Open() bool { return len(s.users) == 0 }

// Has reports whether a user exists.
func (s *Store) Has(name []byte) bool {
	return s.users[string(name)] != nil || s.Open() && string(name) == DefaultUser
}

// Authenticate returns the user, or nil if the name or password is wrong. Its timing reveals
// neither. An open store accepts the default user with any password, as Redis does.
func (s *Store) Authenticate(name, password []byte) *User {
	given := sha256.Sum256(password)
	u, known := s.users[string(name)]
	if !known {
		u = Anyone
	}
	if right := subtle.ConstantTimeCompare(given[:], u.Password[:]) == 1; right && known || s.Open() && s.Has(name) {
		return u
	}
	if !s.Open() {
		s.failed.Add(1)
	}
	return nil
}

// FailedLogins counts the wrong credentials since the start.
func (s *Store) FailedLogins() uint64 { return s.failed.Load() }
