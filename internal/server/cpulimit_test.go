package server

import (
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

func TestAChangedQuotaIsSeenAfterASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &fstest.MapFile{Data: []byte("50000 100000\n")}
		q := cpuQuota{root: fstest.MapFS{"proc/self/cgroup": {Data: []byte("0::/\n")}, "sys/fs/cgroup/cpu.max": limit}}
		for i, want := range []float64{0.5, 0.5, 2} {
			if got := q.cores(); got != want {
				t.Errorf("after %d ms: %v cores, want %v", 500*i, got, want)
			}
			limit.Data = []byte("200000 100000\n")
			time.Sleep(500 * time.Millisecond)
		}
	})
}

func TestCPULimit(t *testing.T) {
	for _, c := range []struct {
		name, groups string
		files        map[string]string // below /sys/fs/cgroup
		want         float64
	}{
		{"no cgroups", "", nil, 0},
		{"v2 without a quota", "0::/a\n", map[string]string{"a/cpu.max": "max 100000\n"}, 0},
		{"v2 in a container", "0::/\n", map[string]string{"cpu.max": "25000 100000\n"}, 0.25},
		{"v2 with a lower parent", "0::/a/b\n", map[string]string{"a/b/cpu.max": "200000 100000\n", "a/cpu.max": "5000 10000\n"}, 0.5},
		{"v1 without a quota", "1:cpu:/\n", map[string]string{"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, 0},
		{"v1 in a container", "2:cpu,cpuacct:/pods/a\n0::/\n", map[string]string{"cpu/cpu.cfs_quota_us": "5000\n", "cpu/cpu.cfs_period_us": "100000\n"}, 0.05},
		{"another controller's group", "3:cpuset:/a\n2:cpu:/b\n", map[string]string{"cpu/a/cpu.cfs_quota_us": "5000\n", "cpu/a/cpu.cfs_period_us": "100000\n"}, 0},
		{"garbage", "x\n0::../..\n", map[string]string{"cpu.max": "5000"}, 0},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}}
		for name, text := range c.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cpuLimit(root); got != c.want {
			t.Errorf("%s: %v cores, want %v", c.name, got, c.want)
		}
	}
}
