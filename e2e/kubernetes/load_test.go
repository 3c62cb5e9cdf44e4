//go:build linux && kubernetes

package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/testutil/timing"
)

const (
	// capacity is that of each caller's limit, which regains its first unit after an hour.
	capacity = 1_000_000

	// settled is the number of replies after which an earlier failed call may no longer be charged.
	settled = 10

	// maxGap is the longest time without an admission that a planned change may cause.
	maxGap = 2 * time.Second
	// outage is the bound for a step that may stop the cluster.
	outage = 10 * time.Minute
)

// caller charges one key, a call at a time, and checks every count.
type caller struct {
	key       string
	options   redis.Options
	reconnect bool // for each call, so that it meets every endpoint

	sync.Mutex
	used         int64 // in the last reply
	unknown      int64 // failed calls that may still be charged
	sinceFailure int   // replies
	acked        int
	last         time.Time     // of the last reply
	gaps         []timing.Span // between the replies since the last check
	lastError    error
	rewindTo     int64 // the count may fall once, as far as this; negative: it may not
	faults       []string
}

func (c *caller) run(ctx context.Context) {
	client := redis.NewClient(&c.options)
	for ctx.Err() == nil {
		reply, err := client.Do(ctx, "CL.THROTTLE", c.key, capacity-1, 1, 3600).Int64Slice()
		c.record(reply, err)
		if err != nil || c.reconnect {
			client.Close()
			client = redis.NewClient(&c.options)
		}
		time.Sleep(50 * time.Millisecond)
	}
	client.Close()
}

func (c *caller) record(reply []int64, err error) {
	c.Lock()
	defer c.Unlock()
	if err != nil {
		c.lastError = err
		var op *net.OpError
		if errors.As(err, &op) && op.Op == "dial" {
			return // the call was not sent
		}
		c.unknown++
		c.sinceFailure = 0
		return
	}
	used := capacity - reply[2]
	switch extra := used - c.used - 1; {
	case reply[0] != 0:
		c.faults = append(c.faults, fmt.Sprint("denied: ", reply))
	case extra < 0 && c.rewindTo >= 0 && used > c.rewindTo:
		c.rewindTo = -1
	case extra < 0:
		c.faults = append(c.faults, fmt.Sprintf("calls were lost: the count went from %d to %d", c.used, used))
	case extra > c.unknown:
		c.faults = append(c.faults, fmt.Sprintf("calls were repeated: the count went from %d to %d after %d failures", c.used, used, c.unknown))
	default:
		c.unknown -= extra
	}
	c.used = used
	c.acked++
	c.sinceFailure++
	if c.sinceFailure >= settled {
		c.unknown = 0
	}
	c.gaps = append(c.gaps, timing.Since(c.last))
	c.last = time.Now()
}

// load is one caller that keeps its connection, and one that does not.
type load struct {
	ns      *namespace
	callers []*caller
}

// startLoad runs until the test ends. trust is nil without TLS.
func (ns *namespace) startLoad(secret string, trust *tls.Config) *load {
	ns.t.Helper()
	return ns.startLoadAt(ns.field("service limitd", ".spec.clusterIP")+":6380", secret, trust)
}

// startLoadAt is startLoad with another address than the Service's.
func (ns *namespace) startLoadAt(address, secret string, trust *tls.Config) *load {
	ns.t.Helper()
	options := redis.Options{
		Addr:            address,
		Password:        ns.secret(secret, "password"),
		TLSConfig:       trust,
		MaxRetries:      -1,
		DialerRetries:   1,
		DialTimeout:     time.Second,
		ReadTimeout:     3 * time.Second,
		DisableIdentity: true,
	}
	l := &load{ns: ns}
	var running sync.WaitGroup
	for _, key := range []string{"persistent", "reconnecting"} {
		c := &caller{key: key, options: options, reconnect: key == "reconnecting", last: time.Now(), rewindTo: -1}
		l.callers = append(l.callers, c)
		running.Go(func() { c.run(ns.t.Context()) })
	}
	ns.t.Cleanup(running.Wait)
	l.check("start", outage)
	return l
}

// check waits for further admissions. It then checks the counts, and the gaps since the last check.
func (l *load) check(step string, limit time.Duration) {
	t := l.ns.t
	t.Helper()
	var gap time.Duration
	acked := 0
	for _, c := range l.callers {
		c.Lock()
		goal := c.acked + settled
		c.Unlock()
		l.ns.must(poll(2*time.Minute, func() error {
			c.Lock()
			defer c.Unlock()
			if c.acked < goal {
				return fmt.Errorf("%s: the %s caller is not admitted: %v", step, c.key, c.lastError)
			}
			return nil
		}))
		c.Lock()
		for _, fault := range c.faults {
			t.Errorf("%s: %s caller: %s", step, c.key, fault)
		}
		what := fmt.Sprintf("%s: the %s caller's times without an admission (last error: %v)", step, c.key, c.lastError)
		timing.Machine().CheckLatency(t, what, timing.Bound{Over: limit}, c.gaps...)
		gap = max(gap, timing.Percentile(c.gaps, 100))
		acked += c.acked
		c.gaps, c.faults, c.rewindTo = nil, nil, -1
		c.Unlock()
	}
	t.Logf("%s: the longest gap was %.2f s, with %d calls so far", step, gap.Seconds(), acked)
}

// mark notes the present counts. After allowLoss, they may fall back that far, until the next check.
func (l *load) mark() (allowLoss func()) {
	counts := map[*caller]int64{}
	for _, c := range l.callers {
		c.Lock()
		counts[c] = c.used
		c.Unlock()
	}
	return func() {
		for c, used := range counts {
			c.Lock()
			c.rewindTo = used
			c.Unlock()
		}
	}
}

func TestCallerNoticesWrongCounts(t *testing.T) {
	const failed, unsent = -1, -2
	for _, c := range []struct {
		counts   []int64
		rewindTo int64
		faults   int
	}{
		{[]int64{1, 2, failed, 3, failed, 6}, -1, 0},
		{[]int64{1, 2, 2}, -1, 1},
		{[]int64{1, unsent, 3}, -1, 1},
		{[]int64{failed, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 12}, -1, 1},
		{[]int64{1, 3}, -1, 1},
		{[]int64{1, failed, 4}, -1, 1},
		{[]int64{1, 2, 3, 2}, 1, 0},
		{[]int64{1, 2, 3, 1}, 1, 1},
		{[]int64{1, 2, 3, 2, 2}, 1, 1},
	} {
		caller := caller{rewindTo: c.rewindTo}
		for _, used := range c.counts {
			switch used {
			case failed:
				caller.record(nil, errors.New("timeout"))
			case unsent:
				caller.record(nil, &net.OpError{Op: "dial"})
			default:
				caller.record([]int64{0, capacity, capacity - used}, nil)
			}
		}
		if len(caller.faults) != c.faults {
			t.Errorf("%+v: %q", c, caller.faults)
		}
	}
}
