package server

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// cpuQuota implements cluster.Config.CPULimit. It reads the files at most once a second.
type cpuQuota struct {
	root fs.FS

	mu    sync.Mutex
	read  time.Time
	limit float64
}

func (q *cpuQuota) cores() float64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.read) >= time.Second {
		q.read, q.limit = time.Now(), cpuLimit(q.root)
	}
	return q.limit
}

// cpuLimit returns the cores that the quotas of this process's cgroup and its parents allow, or 0 if it finds none.
// root is the file system. The Go runtime reads them too, but rounds them up to at least two cores.
func cpuLimit(root fs.FS) (cores float64) {
	read := func(name ...string) string {
		text, _ := fs.ReadFile(root, path.Join(name...)) // most of these files do not exist
		return string(text)
	}
	for line := range strings.Lines(read("proc/self/cgroup")) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		if controllers != "" && !slices.Contains(strings.Split(controllers, ","), "cpu") {
			continue
		}
		// In a container, the root of the mount may be the process's own group.
		for group = path.Join("/", group); ; group = path.Dir(group) {
			text := read("sys/fs/cgroup", group, "cpu.max")
			if controllers != "" { // cgroup v1
				dir := path.Join("sys/fs/cgroup/cpu", group)
				text = read(dir, "cpu.cfs_quota_us") + " " + read(dir, "cpu.cfs_period_us")
			}
			var quota, period float64
			fmt.Sscan(text, &quota, &period)
			if quota > 0 && period > 0 && (cores == 0 || quota/period < cores) {
				cores = quota / period
			}
			if group == "/" {
				break
			}
		}
	}
	return cores
}
