package service

// What a node tells the proxies, which have no login.

// Switches returns the record of the mirror's switches in this node's state, or nil.
func (s *Service) Switches() []byte {
	if s.full == nil {
		return nil
	}
	return s.full.Switches()
}
