package limiter

// What a review of a new policy document reads from this node's state.

// TotalKeys returns a page of the keys that have totals, and the next cursor, as Scan does.
func (l *Limiter) TotalKeys(cursor uint64) ([][]byte, uint64) {
	return l.listing().TotalKeys(cursor)
}

// ListedVersion is the version of the document once this node has applied the changes that it has answered.
func (l *Limiter) ListedVersion() int64 {
	l.listsAt()
	_, version := l.Policies()
	return version
}
