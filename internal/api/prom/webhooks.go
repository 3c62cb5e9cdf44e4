package prom

// webhooks exports every webhook on every node, so that its counters start at zero.
func (c collector) webhooks(s scrape) {
	if c.Webhooks == nil {
		return
	}
	all, digest := c.Webhooks()
	s.gauge(webhookConfigHash, float64(digest))
	for _, w := range all {
		for result, n := range map[string]uint64{"delivered": w.Delivered, "failed": w.Failed} {
			s.counter(webhookAttemptsTotal, n, w.Name, result)
		}
		s.counter(webhookMissedEventsTotal, w.Missed, w.Name)
		s.gauge(webhookLagSeconds, w.Lag.Seconds(), w.Name)
	}
}
