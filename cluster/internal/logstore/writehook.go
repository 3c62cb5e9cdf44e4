package logstore

import "github.com/hashicorp/raft"

// WriteHook wraps a write to the backend, to simulate a slow or failing disk. It may wait before and
// after calling write, while the backend is not locked. Its error counts as the disk's.
type WriteHook func(write func() error) error

// wrap returns f with the hook around appends and around Raft's writes to the stable store. Deleting
// entries bypasses the hook, because the callers hold locks. So does writing the incarnation, which
// is part of a deletion. A nil hook returns f unchanged.
func (h WriteHook) wrap(f Backend) Backend {
	if h == nil {
		return f
	}
	return hookedBackend{f, h}
}

type hookedBackend struct {
	Backend
	hook WriteHook
}

// StoreLogs implements Backend.
func (f hookedBackend) StoreLogs(logs []*raft.Log) error {
	return f.hook(func() error { return f.Backend.StoreLogs(logs) })
}

// SetValues implements Backend.
func (f hookedBackend) SetValues(values Values) error {
	if _, ok := values[incarnationKey]; ok {
		return f.Backend.SetValues(values)
	}
	return f.hook(func() error { return f.Backend.SetValues(values) })
}
