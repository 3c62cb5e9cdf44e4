package service

import "limitd/internal/base/pubsub"

// Broker has the subscriptions of this node. A subscriber checks its own user's permissions.
func (s *Service) Broker() *pubsub.Broker {
	if s.full == nil {
		return s.silent
	}
	return s.full.Broker()
}

// UnsupportedCommands counts, by name, the commands that scripts have called in vain.
func (s *Service) UnsupportedCommands() map[string]uint64 {
	if s.full == nil {
		return nil
	}
	return s.full.UnsupportedCommands()
}
