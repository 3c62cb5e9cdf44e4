package limiter

// Vitals are a node's resources, and its front ends' counters since it started.
type Vitals struct {
	Errors   map[string]uint64 `json:"errors"`  // error replies, by prefix
	Latency  []uint64          `json:"latency"` // element i counts the calls that took at most 2^i µs
	RSS      int64             `json:"rss_bytes"`
	Table    int64             `json:"table_bytes"`
	MaxTable int64             `json:"max_table_bytes"` // 0: no bound
	DiskFree int64             `json:"disk_free_bytes"`
	LagMS    int64             `json:"lag_ms"` // at most how old its state is; -1: unknown

	Commands map[string]CommandVitals `json:"commands,omitempty"` // those in Latency that have been used
	Answers  *Answers                 `json:"answers,omitempty"`  // nil from an older release
	Webhooks []WebhookVitals          `json:"webhooks,omitempty"`
}

// CommandVitals count the calls of one command.
type CommandVitals struct {
	Errors  uint64   `json:"errors"`
	Latency []uint64 `json:"latency"` // as in Vitals, so the last element counts all calls
}

// Answers count the calls of any kind that the limiter has answered without an error.
type Answers struct {
	All      uint64 `json:"all"`
	Degraded uint64 `json:"degraded"` // by on_error, because the cluster did not decide them
}

// WebhookVitals are a node's counters of one webhook.
type WebhookVitals struct {
	Name      string `json:"name"`
	Delivered uint64 `json:"delivered"`
	Failed    uint64 `json:"failed"` // attempts
	Missed    uint64 `json:"missed"` // events that the feed dropped first
	LagMS     int64  `json:"lag_ms"` // the age of the event that waits; 0 unless the node leads
}

// ReportVitals makes reports with counters include what read returns. The limiter adds the table's size and its answers.
func (l *Limiter) ReportVitals(read func() Vitals) { l.readVitals.Store(&read) }

func (l *Limiter) vitals() *Vitals {
	read := l.readVitals.Load()
	if read == nil {
		return nil
	}
	v := (*read)()
	v.Table, v.MaxTable = l.f.Table().Used(), l.cfg.MaxMemory
	s := &l.stats
	v.Answers = &Answers{All: s.allowed.Load() + s.denied.Load() + s.others.Load(), Degraded: s.degraded.Load()}
	return &v
}
