package datadir

import (
	"errors"
	"fmt"
)

// ErrVersion reports intact data in a format that only a newer limitd reads.
var ErrVersion = errors.New("a newer limitd is needed")

// UntrustedError means that a node must not run on its data directory, because it
// may have lost entries or votes that it acknowledged.
type UntrustedError struct{ error }

func (u UntrustedError) Unwrap() error { return u.error }

// Untrustedf formats an [UntrustedError].
func Untrustedf(format string, args ...any) error { return UntrustedError{fmt.Errorf(format, args...)} }
