package service

import (
	"errors"
	"fmt"
	"time"

	"limitd/internal/auth"
	"limitd/limiter"
)

var (
	errNamespace = fmt.Errorf("the database must be 0 to %d", limiter.Namespaces-1)
	errMalformed = errors.New("malformed call")
)

// MaxKey is the length of the longest key, in bytes.
func (s *Service) MaxKey() int { return s.maxKey }

// MaxHold is the longest ttl of a hold, and the longest IDTTL.
func (s *Service) MaxHold() time.Duration { return s.maxHold }

// CheckKeys refuses keys that are too long. Any bytes are a key, including none.
func (s *Service) CheckKeys(keys ...[]byte) error {
	for _, k := range keys {
		if len(k) > s.maxKey {
			return fmt.Errorf("key is too long: %d bytes are more than limits.max_key = %d", len(k), s.maxKey)
		}
	}
	return nil
}

// CheckCount validates the number of limits in one call.
func CheckCount(count int64) error {
	if count < 1 || count > limiter.MaxParts {
		return fmt.Errorf("count must be 1 to %d, not %d: it is the number of limits", limiter.MaxParts, count)
	}
	return nil
}

// admit validates and authorizes calls, and makes u their owner.
func (s *Service) admit(u *auth.User, calls []limiter.Call, nested bool) (err error) {
	unrestricted, owner, async := u.Unrestricted(), limiter.OwnerOf(u.Name), s.Async(u)
	for i := 0; i < len(calls) && err == nil; i++ {
		c := &calls[i]
		if c.Op == limiter.Exec && c.Body != nil && !nested {
			err = s.admit(u, c.Body.Calls, true)
		} else if err = s.validate(c); err == nil && !unrestricted {
			err = s.authorize(u, c)
		}
		if c.Op == limiter.Command && err == nil && (!unrestricted || u.Name != auth.DefaultUser) {
			if _, keyed := c.KeyAt(0); !keyed { // it finds its keys on the leader
				c.Body.User = u
			}
		}
		if c.Op == limiter.Command && err == nil && c.Needs() == 0 && !c.ReadOnly() {
			c.Body.Actor = u.Name
		}
		if c.Op == limiter.Settle && err == nil && u.Scoped() { // only the leader knows what is held
			c.Body.User = u
		}
		c.Owner, c.Async = owner, async
	}
	return err
}

func (s *Service) validate(c *limiter.Call) error {
	if c.Op == limiter.Exec {
		return errMalformed
	}
	if err := c.CheckOptions(int64(s.maxHold)); err != nil {
		return err
	}
	switch {
	case c.NS >= limiter.Namespaces:
		return errNamespace
	case len(c.Key) > s.maxKey:
		return s.CheckKeys(c.Key)
	case c.Op == limiter.Take: // it has no other key, and most calls end here
		return nil
	}
	for i := 0; ; i++ {
		if key, ok := c.KeyAt(i); !ok || len(key) > s.maxKey {
			return s.CheckKeys(key)
		}
	}
}

// Verify returns the error for which Do would refuse a call.
func (s *Service) Verify(u *auth.User, c *limiter.Call) error {
	if u == nil {
		return auth.ErrNoAuth
	}
	if err := s.validate(c); err != nil || u.Unrestricted() {
		return err
	}
	return s.authorize(u, c)
}
