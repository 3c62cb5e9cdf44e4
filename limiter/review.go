package limiter

// What a client gets. REVIEW changes nothing, and replies with the version in force and up to 100
// warnings of each type, with their message. WITHWARNINGS selects the same reply. A node runs two
// reviews at a time, and answers TRYAGAIN to one that has waited for 2 s.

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
