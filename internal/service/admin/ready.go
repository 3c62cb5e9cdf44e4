package admin

import (
	"errors"

	"limitd/limiter"
)

// ProbeKey is the key that readiness checks read.
const ProbeKey = limiter.ProbeKey

// NotReady returns what in the status keeps calls from being admitted, or nil.
func (s Status) NotReady() error {
	switch {
	case s.Loading:
		return errors.New("loading its state")
	case s.Waiting != "": // the details name other nodes, and /readyz needs no password
		return errors.New("waiting to join a cluster, or for `limitd cluster init`; see `limitd cluster nodes`")
	case s.Alone:
		return errors.New("the only member of its cluster; start more nodes or, only if another cluster has your data, replace this one")
	case !s.Ready:
		return errors.New("not in contact with a quorum")
	case s.DiskLow:
		return errors.New("disk space is low")
	}
	return nil
}
