package prom

// webhooks exports every webhook on every node, so that its counters start at zero.
func (c collector) webhooks(s scrape) {
	if c.Webhooks == nil {
		return
	}
	all, digest := c.Webhooks()
	s.gauge("webhook_config_hash", "Equal on nodes that have the same webhooks; 0 without any.", float64(digest))
	for _, w := range all {
		for result, n := range map[string]uint64{"delivered": w.Delivered, "failed": w.Failed} {
			s.counter("webhook_attempts_total", "Requests to a webhook's receiver.", n, "webhook", w.Name, "result", result)
		}
		s.counter("webhook_missed_events_total", "Events that the feed dropped before a webhook reached them.", w.Missed, "webhook", w.Name)
		s.gauge("webhook_lag_seconds", "Age of the oldest event that the leader has not delivered.", w.Lag.Seconds(), "webhook", w.Name)
	}
}
