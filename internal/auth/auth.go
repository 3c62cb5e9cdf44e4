// Package auth holds users, their permissions, and the delay after a failed login.
package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"limitd/internal/base/glob"
)

// Permission is a set of command groups.
type Permission uint8

const (
	MayLimit   Permission = 1 << iota // charge, refund, reset and read keys
	MayRead                           // read keys, settings, connections and cluster status
	MayAdmin                          // change the cluster, flush, save, disconnect others
	MayPolicy                         // change policies, overrides and signals
	MayData                           // use strings, hashes, sorted sets and lists
	MayScript                         // run scripts, whose commands need their own permissions
	MaySupport                        // ban, override, credit and reset callers, but not change the policy document

	// MayAct is what it takes to act on one caller.
	MayAct = MayPolicy | MaySupport

	// MayAll implies the other groups for a user who is not restricted to some keys or policies.
	MayAll = MayLimit | MayRead | MayAdmin
)

// DefaultUser is the user of a client that gives only a password.
const DefaultUser = "default"

// MaxName is the length of the longest user name.
const MaxName = 64

// User is an account that clients can authenticate as.
type User struct {
	Name     string
	Password [sha256.Size]byte // its SHA-256
	May      Permission
	Keys     []string // glob patterns of the keys that the user may use; nil: all, unless Policies is set
	Policies []string // likewise for policy names; nil: all, unless Keys is set

	OtherPasswords [][sha256.Size]byte // also accepted, for rotation
	Durability     string              // "sync", "async", or empty for the node's setting
}

// Anyone is the user of every client when no users are configured.
var Anyone = &User{Name: DefaultUser, May: MayAll}

// Errors of [User.Authorize] and [User.AuthorizeAll].
var (
	ErrNoAuth  = errors.New("authentication required")
	ErrCommand = errors.New("this user has no permissions to run the command")
	ErrPolicy  = errors.New("this user has no permissions to access one of the policies that the command affects")
	ErrKey     = errors.New("this user has no permissions to access one of the keys used as arguments")

	ErrRestricted = errors.New("this user is restricted to some keys or policies, and the command affects all of them")
)

// Unrestricted reports whether the user may do everything.
func (u *User) Unrestricted() bool { return u.May&MayAll == MayAll && !u.Scoped() }

// Scoped reports whether the user is restricted to some keys or policies.
func (u *User) Scoped() bool { return u.Keys != nil || u.Policies != nil }

// Authorize checks that the user has one of the permissions in need, unless that is 0, and
// may use all the keys. A nil user has not authenticated.
func (u *User) Authorize(need Permission, keys ...[]byte) error {
	switch {
	case u == nil:
		return ErrNoAuth
	case need != 0 && need&u.May == 0 && !u.Unrestricted():
		return ErrCommand
	}
	for _, key := range keys {
		if !u.MayUse(key) {
			return ErrKey
		}
	}
	return nil
}

// AuthorizeAll is Authorize for a command that reads or changes every key.
func (u *User) AuthorizeAll(need Permission) error {
	err := u.Authorize(need)
	if err == nil && u.Scoped() {
		return ErrRestricted
	}
	return err
}

// MayUse reports whether a key matches the user's patterns.
func (u *User) MayUse(key []byte) bool {
	for _, pattern := range u.Keys {
		if glob.Match([]byte(pattern), key) {
			return true
		}
	}
	return !u.Scoped()
}

// MayUsePolicy reports whether a policy name matches the user's patterns.
func (u *User) MayUsePolicy(name string) bool {
	for _, pattern := range u.Policies {
		if glob.Match([]byte(pattern), []byte(name)) {
			return true
		}
	}
	return !u.Scoped()
}

// Store holds the users of a node. It is safe for concurrent use.
type Store struct {
	Failures Failures // call Wait before answering a failed login

	users  atomic.Pointer[map[string]*User]
	failed atomic.Uint64
}

// NewStore returns a store of the users.
func NewStore(users []User) *Store {
	s := &Store{Failures: Failures{Pause: time.Sleep, now: time.Now, of: map[netip.Addr]failure{}}}
	s.Replace(users)
	return s
}

// Replace swaps all users at once. Holders of a *User must call [Store.Current].
func (s *Store) Replace(users []User) {
	byName := map[string]*User{}
	for _, u := range users {
		byName[u.Name] = &u
	}
	s.users.Store(&byName)
}

// Current returns the present version of a user who logged in earlier, or nil if the
// user was removed. [Anyone] is removed when the first user is configured.
func (s *Store) Current(u *User) *User {
	switch users := *s.users.Load(); {
	case u == Anyone && len(users) == 0:
		return u
	case u == Anyone || u == nil:
		return nil
	default:
		return users[u.Name]
	}
}

// Open reports whether no users are configured, so that every client is [Anyone].
func (s *Store) Open() bool { return len(*s.users.Load()) == 0 }

// Names returns the names of the users.
func (s *Store) Names() []string { return slices.Collect(maps.Keys(*s.users.Load())) }

// Has reports whether a user exists.
func (s *Store) Has(name []byte) bool {
	return (*s.users.Load())[string(name)] != nil || s.Open() && string(name) == DefaultUser
}

// Authenticate returns the user, or nil if the name or password is wrong. Passwords are compared
// in constant time. An open store accepts the default user with any password, as Redis does.
func (s *Store) Authenticate(name, password []byte) *User {
	u := s.match(string(name), password)
	if u == nil && !s.Open() {
		s.failed.Add(1)
	}
	return u
}

// AuthenticateToken is Authenticate for a bearer token, which is "user:password" or the
// default user's password.
func (s *Store) AuthenticateToken(token string) *User {
	for i := range min(len(token), MaxName+1) { // names may contain colons too
		if token[i] == ':' {
			if u := s.match(token[:i], []byte(token[i+1:])); u != nil {
				return u
			}
		}
	}
	return s.Authenticate([]byte(DefaultUser), []byte(token))
}

func (s *Store) match(name string, password []byte) *User {
	users, given := *s.users.Load(), sha256.Sum256(password)
	u, known := users[name]
	if !known {
		u = Anyone
	}
	right := subtle.ConstantTimeCompare(given[:], u.Password[:])
	for _, other := range u.OtherPasswords {
		right |= subtle.ConstantTimeCompare(given[:], other[:])
	}
	if right == 1 && known || len(users) == 0 && name == DefaultUser {
		return u
	}
	return nil
}

// FailedLogins counts the wrong credentials since the start.
func (s *Store) FailedLogins() uint64 { return s.failed.Load() }

// Digest is equal for two stores whose users have the same names, first passwords and permissions.
func (s *Store) Digest() string {
	users, sum := *s.users.Load(), sha256.New()
	for _, name := range slices.Sorted(maps.Keys(users)) {
		u := users[name]
		fmt.Fprintf(sum, "%q %x %d %q\n", name, u.Password, u.May, u.Keys)
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil))
}
