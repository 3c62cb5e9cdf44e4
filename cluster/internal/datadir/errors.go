package datadir

import (
	"errors"
	"fmt"

	"limitd/fsm"
	"limitd/snapshot"
)

// ErrVersion reports intact data in a format that only a newer limitd reads.
var ErrVersion = errors.New("a newer limitd is needed")

// UntrustedError means that a node must not run on its data directory, because it
// may have lost entries or votes that it acknowledged.
type UntrustedError struct{ error }

func (u UntrustedError) Unwrap() error { return u.error }

// Untrustedf formats an [UntrustedError].
func Untrustedf(format string, args ...any) error { return UntrustedError{fmt.Errorf(format, args...)} }

// WrapVersion wraps an error about a version that this limitd does not read into
// [ErrVersion], and leaves others as they are, and one that it has wrapped before.
func WrapVersion(err error) error {
	if errors.Is(err, ErrVersion) {
		return err
	}
	if errors.Is(err, fsm.ErrVersion) || errors.Is(err, snapshot.ErrVersion) {
		return fmt.Errorf("%w: %w", ErrVersion, err)
	}
	return err
}
