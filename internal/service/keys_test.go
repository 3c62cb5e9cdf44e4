package service

import (
	"fmt"
	"strings"
	"testing"

	"limitd/internal/auth"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

func runScript(t *testing.T, s *Service, source string) {
	t.Helper()
	args := [][]byte{[]byte(limiter.CommandEval), []byte(source), []byte("0")}
	_, err := s.Run(auth.Anyone, limiter.Call{Op: limiter.Command, Body: &limiter.Body{Args: args}})
	if err != nil {
		t.Error(err)
	}
}

func TestStepsOfAWalkMeetEachKeyOnce(t *testing.T) {
	s := New(Config{MaxKey: 100}, testnode.New(t, nil).Leader, nil)
	for first := 'a'; first <= 'z'; first++ { // 1,352 prefixes
		runScript(t, s, fmt.Sprintf(`for i=0,51 do redis.call('set', '%c'..string.char(97+i%%26, 97+math.floor(i/26))..':k', 1) end`, first))
	}
	runScript(t, s, `for i=1,500 do redis.call('sadd', 'k', i) end`)
	const keys = 26*52 + 1

	met, bytes := map[string]bool{}, int64(0)
	q := limiter.KeySearch{Text: []byte("k"), Count: 90}
	for more := true; more; more = q.Cursor != 0 {
		page, err := s.SearchKeys(auth.Anyone, q)
		if err != nil || len(page.Keys) > q.Count {
			t.Fatalf("%d keys in a step: %v", len(page.Keys), err)
		}
		for _, k := range page.Keys {
			met[k.Key] = true
			bytes += k.Bytes
		}
		q.Cursor = page.Cursor
	}
	for more := true; more; more = q.Cursor != 0 {
		page, err := s.Prefixes(auth.Anyone, 0, nil, q.Cursor)
		if err != nil || len(page.Prefixes) > 1001 {
			t.Fatalf("%d prefixes in a step: %v", len(page.Prefixes), err)
		}
		for _, p := range page.Prefixes {
			bytes -= p.Bytes
			if p.Keys > 1 && !page.Crowded {
				t.Errorf("%d keys are summed together without a warning", p.Keys)
			}
		}
		q.Cursor = page.Cursor
	}
	if len(met) != keys || bytes != 0 {
		t.Errorf("the search met %d of %d keys, and %d bytes more than the prefixes have", len(met), keys, bytes)
	}
}

func TestAValueCanBeShownWhileItChanges(t *testing.T) {
	c := testnode.New(t, nil)
	s := New(Config{MaxKey: 100}, c.Leader, nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 100 {
			runScript(t, s, `for i=1,200 do redis.call('zadd', 'z', i, string.rep('m', 100)..i) end`)
			runScript(t, s, []string{`redis.call('zremrangebyrank', 'z', 0, 190)`, `redis.call('del', 'z')`}[i%2])
		}
	}()
	for {
		select {
		case <-done:
			return
		default:
		}
		keys, _ := c.Leader.DescribeKeys(0, [][]byte{[]byte("z")})
		for _, k := range keys {
			for _, e := range k.Value.Entries {
				if strings.TrimLeft(e.Name, "m") != e.Value {
					t.Errorf("the member %s has the score %s", e.Name, e.Value)
				}
			}
		}
	}
}

func TestAQuietDatabaseHasItsOwnBusiestKeys(t *testing.T) {
	s := New(Config{MaxKey: 100}, testnode.New(t, nil).Leader, nil)
	limit, _ := s.Parse([]byte("9/1h"))
	var calls []limiter.Call
	for i := range 2 * (limiter.MaxTop + 100) {
		calls = append(calls, limiter.Call{Key: fmt.Append(nil, i/2), Limit: limit, Cost: 1})
	}
	for i := range 5 { // one alone could fall into a full set of the counter
		calls = append(calls, limiter.Call{NS: 1, Key: fmt.Append(nil, i), Limit: limit, Cost: 1})
	}
	err := s.Do(auth.Anyone, &limiter.Chunk{Calls: calls})
	if err != nil {
		t.Fatal(err)
	}
	page, err := s.BusiestKeys(auth.Anyone, 1)
	if err != nil || len(page.Keys) == 0 {
		t.Errorf("the busiest keys are %v (%v)", page.Keys, err)
	}
}
