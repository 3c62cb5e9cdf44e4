package algo

// zero decides a call under a limit of 0. It neither reads nor changes the record, so
// usage is intact when the limit is raised again. A refund succeeds and does nothing.
// Everything else is denied, except CL.THROTTLE's quantity 0, which redis-cell allows.
func (l *Limit) zero(v *Verdict, cost int64) {
	if l.expr == nil && l.Algorithm != Throttle {
		panic(l.unmade())
	}
	v.Allowed = cost < 0 || cost == 0 && l.Algorithm == Throttle
	if !v.Allowed {
		v.RetryAfter = Never
	}
}
