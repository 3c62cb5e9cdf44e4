package transport

// workers runs jobs concurrently, and keeps their goroutines for later jobs. A new goroutine has
// to grow its stack several times before it can encode a Raft request.
type workers struct {
	idle chan func() // unbuffered, so a job never waits for another
	stop <-chan struct{}
}

func newWorkers(stop <-chan struct{}) workers { return workers{idle: make(chan func()), stop: stop} }

// run starts job, also after stop is closed. It does not block.
func (w workers) run(job func()) {
	select {
	case w.idle <- job:
	default:
		go w.work(job)
	}
}

func (w workers) work(job func()) {
	for {
		job()
		select {
		case job = <-w.idle:
		case <-w.stop:
			return
		}
	}
}
