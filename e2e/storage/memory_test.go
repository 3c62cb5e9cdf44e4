//go:build e2e && slow

package storage

import (
	"flag"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/launch"
	"limitd/internal/testutil/loadgen"
	"limitd/internal/testutil/testenv"
)

var maxMemoryMiB = flag.Int64("max-memory", 64, "limits.max_memory of TestFloodOfOneOffKeys, in MiB")

// One-off keys fill the memory and expire. The process stays within the rule of docs/sizing.md, and takes keys again.
func TestFloodOfOneOffKeys(t *testing.T) {
	c := framework.NewCluster(t, 1, fmt.Sprintf("[limits]\nmax_memory = '%dMiB'", *maxMemoryMiB))
	c.StartAll()
	nd := c.Leader()
	life := 30 + *maxMemoryMiB/4 // seconds; longer than the flood needs to fill the memory
	// The kernel can drop the rest of the resident memory, which is mapped pages of the snapshot.
	var anonymous int64
	var sampler loadgen.Group
	defer sampler.Stop()
	sampler.Loop(10*time.Millisecond, func(int) {
		now, _ := launch.Memory(nd.PID(), "RssAnon")
		anonymous = max(anonymous, now>>20)
	})
	var keys, refused atomic.Int64
	var flood loadgen.Group
	defer flood.Stop()
	for range 8 {
		flood.Loop(0, func(int) {
			pipe := nd.Client.Pipeline()
			for range 500 {
				pipe.Do(t.Context(), "CL.THROTTLE", fmt.Sprintf("one-off:%016d", keys.Add(1)), 9, 1, life)
			}
			if _, err := pipe.Exec(t.Context()); framework.ErrorCode(err) == "OOM" {
				refused.Add(1)
			}
		})
	}
	framework.Eventually(t, time.Duration(life)*time.Second, "the memory is full", func() bool { return refused.Load() > 0 })
	flood.Stop()
	framework.Eventually(t, 10*time.Minute, "the keys expire", func() bool {
		time.Sleep(200 * time.Millisecond)
		return nd.Client.DBSize(t.Context()).Val() == 0
	})
	framework.Eventually(t, 10*time.Minute, "the memory returns", func() bool {
		time.Sleep(200 * time.Millisecond)
		_, err := nd.Client.Throttle("regular", 9, 1, 60, 1)
		return err == nil && !snapshotRuns(nd)
	})
	sampler.Stop()
	resident, err := launch.Memory(nd.PID(), "VmHWM")
	testenv.Must(t, err)
	t.Logf("%d calls; the process has reached %d MiB, and %d MiB with mapped files", keys.Load(), anonymous, resident>>20)
	if most := *maxMemoryMiB*3/2 + 256; anonymous == 0 || anonymous > most {
		t.Errorf("the manual allows %d MiB", most)
	}
}

func snapshotRuns(nd *framework.Node) bool {
	return nd.Client.InfoFields()["rdb_bgsave_in_progress"] == "1"
}
