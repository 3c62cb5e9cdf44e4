package logstore

import "github.com/hashicorp/raft"

// WriteHook runs a write to the file of the log. It may wait before and after it, or
// return an error: the disk's. The file is not locked meanwhile.
type WriteHook func(write func() error) error

// around is the file with the hook around the writes that somebody waits for. Those
// of a truncation are left as they are: locks are held.
func (h WriteHook) around(f Backend) Backend {
	if h == nil {
		return f
	}
	return hookedFile{f, h}
}

type hookedFile struct {
	Backend
	hook WriteHook
}

// StoreLogs implements raft.LogStore.
func (f hookedFile) StoreLogs(logs []*raft.Log) error {
	return f.hook(func() error { return f.Backend.StoreLogs(logs) })
}

// SetValues implements Backend.
func (f hookedFile) SetValues(values Values) error {
	if _, ok := values[incarnationKey]; ok {
		return f.Backend.SetValues(values)
	}
	return f.hook(func() error { return f.Backend.SetValues(values) })
}
