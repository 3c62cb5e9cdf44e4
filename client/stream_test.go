package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

var errSource = errors.New("the source failed")

// plannedSource has one byte, unless it fails first. What follows depends on its kind.
type plannedSource struct {
	kind    string
	hold    *Hold
	note    func(string)
	begun   bool
	waiting chan struct{} // closed when a read of a silent source blocks
	speak   func()        // ends that read
	spoken  <-chan struct{}
}

func (s *plannedSource) Read([]byte) (int, error) {
	switch {
	case s.kind == "fails first", s.kind == "fails later" && s.begun:
		return 0, errSource
	case !s.begun:
		s.begun = true
		return 1, nil
	case s.kind == "silent":
		close(s.waiting)
		<-s.spoken
	}
	return 0, io.EOF
}

func (s *plannedSource) Close() error {
	s.speak()
	if s.kind == "slow to close" {
		time.Sleep(30 * time.Millisecond)
		s.hold.Report(CostOf("tokens", 25))
	}
	s.note("closed")
	return nil
}

func TestEverySourceWithEveryEnding(t *testing.T) {
	for _, kind := range []string{"normal", "silent", "slow to close", "fails first", "fails later"} {
		for _, e := range []streamEnding{
			{name: "end"},
			{name: "consumer stops", outcome: " OUTCOME fail", err: context.Canceled},
			{name: "consumer cancelled", outcome: " OUTCOME fail", err: context.Canceled},
			{name: "hold lost", outcome: " OUTCOME fail", err: ErrHoldLost},
			{name: "client closed", outcome: " OUTCOME fail", err: ErrClosed},
		} {
			t.Run(kind+"/"+e.name, func(t *testing.T) { testStreamEnding(t, kind, e) })
		}
	}
}

type streamEnding struct {
	name, outcome string
	err           error // of the reader
}

func testStreamEnding(t *testing.T, kind string, e streamEnding) {
	r := newRig(t, Options{})
	c := must(New(r.opts))
	defer c.Close()
	renew := make(chan struct{})
	c.sleep = func(ctx context.Context, _ time.Duration) error {
		select {
		case <-renew:
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	events := make(chan string, 10)
	c.nodes[0].pool.Load().AddHook(afterCall(func(cmd *redis.Cmd) {
		if name := cmd.Name(); name == "rl.commit" || name == "rl.cancel" {
			events <- strings.TrimSpace(fmt.Sprintln(cmd.Args()...))
		}
	}))
	spoken := make(chan struct{})
	source := &plannedSource{
		kind: kind, note: func(event string) { events <- event },
		waiting: make(chan struct{}), speak: sync.OnceFunc(func() { close(spoken) }), spoken: spoken,
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var s io.ReadCloser
	q := Request{Policy: "llm", Attrs: Attrs{"tenant": "acme", "tokens": "60", "cents": "1"}, ID: "h"}
	is(t, c.Do(ctx, q, time.Hour, func(_ context.Context, h *Hold) error {
		source.hold = h
		s = h.Stream(source)
		return nil
	}), nil)

	readRest := sync.OnceValue(func() error { return errorOf(io.ReadAll(s)) })
	want, wantErr := "RL.COMMIT h"+e.outcome, e.err
	s.Read(make([]byte, 1))
	switch kind {
	case "silent":
		go readRest()
		<-source.waiting
	case "slow to close":
		want = "RL.COMMIT h tokens=25" + e.outcome
	case "fails first":
		want, wantErr = "RL.CANCEL h", errSource
	case "fails later":
		readRest()
		want, wantErr = "RL.COMMIT h", errSource
	}
	switch e.name {
	case "end":
		source.speak()
		readRest()
		s.Close()
	case "consumer stops":
		s.Close()
	case "consumer cancelled":
		cancel()
	case "hold lost":
		r.cluster.Advance(time.Hour + time.Second)
		close(renew)
	case "client closed":
		c.Close()
	}
	eventually(t, func() bool { return len(events) >= 2 })
	is(t, readRest(), wantErr)
	s.Close()
	c.Close()
	equal(t, <-events+", "+<-events, "closed, "+want)
	equal(t, len(events), 0)
	equal(t, commitStats(c), Stats{})
	equal(t, len(c.settler.streams), 0)
}
