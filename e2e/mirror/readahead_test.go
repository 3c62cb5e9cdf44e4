//go:build mirror

package mirror

import (
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/internal/cli/redisimport"
	"limitd/internal/client"
)

// A failed write ends a copy that reads ahead before it deletes anything, in whichever batch it is.
func TestReadAheadReportsAFailedWrite(t *testing.T) {
	const count = 3500 // four batches
	s := startSite(t, redisServer, 1)
	framework.WantReply(t, s.redis.client, "1", "EVAL", "for i = 1, tonumber(ARGV[1]) do redis.call('SET', 'quota:' .. i, i) end return 1", 0, count)
	source, err := redisimport.ParseSource("rediss://mirror:"+password+"@"+s.redis.addr, redisimport.TLSFiles{CA: s.redis.ca})
	if err != nil {
		t.Fatal(err)
	}
	o := redisimport.Options{
		Source: source, Target: client.Client{Addr: s.nodes, Password: password}, Match: []string{"quota:*"},
		Replace: true, Prune: true, KeysOnly: true, ReadAhead: true,
	}
	report, err := redisimport.Run(t.Context(), o)
	if err != nil || report.Copied != count {
		t.Fatalf("copied %d of %d keys: %v", report.Copied, count, err)
	}

	keys, _, err := s.redis.client.Scan(t.Context(), 0, "quota:*", 2*count).Result() // in the import's order
	if err != nil || len(keys) != count {
		t.Fatalf("listed %d of %d keys: %v", len(keys), count, err)
	}
	node := s.cluster.Leader().Client
	framework.WantReply(t, node, "OK", "MSET", "quota:stale", 1, "text", "a")
	o.Fence = []any{"INCR", "text"} // fails without aborting its transaction, so a deletion would show
	for _, place := range []int{0, count / 2, count - 1} {
		framework.WantReply(t, node, "1", "DEL", keys[place])
		_, err := redisimport.Run(t.Context(), o)
		if err == nil || !strings.Contains(err.Error(), "not an integer") {
			t.Errorf("key %d: got %v, want the error of its write", place, err)
		}
		framework.WantReply(t, node, "1", "EXISTS", "quota:stale")
	}
}
