//go:build e2e

package storage

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/diskfault"
	"limitd/internal/testutil/testenv"
)

// disk is a disk whose errors end the test.
type disk struct {
	*diskfault.Disk
	t testing.TB
}

// newDisk makes a disk and mounts it at mount, or at a place of its own if mount is
// "". That needs root, mkfs.ext4 and a kernel that lets it mount.
func newDisk(t testing.TB, mount string) *disk {
	t.Helper()
	dir := t.TempDir()
	if mount == "" {
		mount = filepath.Join(dir, "disk")
	}
	d, err := diskfault.New(filepath.Join(dir, "disk.img"), mount, 1<<30)
	if err != nil {
		testenv.Missing(t, "needs root to mount a file system: %v", err)
	}
	t.Cleanup(func() { d.Close() })
	return &disk{d, t}
}

func (d *disk) cut()             { testenv.Must(d.t, d.Cut()) }
func (d *disk) fill(leave int64) { testenv.Must(d.t, d.Fill(leave)) }
func (d *disk) drain()           { testenv.Must(d.t, d.Drain()) }

// back mounts what survived. No process may use the disk any more.
func (d *disk) back() {
	d.t.Helper()
	framework.Poll(10*time.Second, func() bool { return d.Back() == nil }) // a process that is just starting may, for a moment
	testenv.Must(d.t, d.Back())
}

// freeze makes every write wait, as a disk that hangs does, until thaw. Whatever
// becomes of this test, the disk thaws: a process of its own holds it frozen, for
// as long as this one holds its input open.
func (d *disk) freeze() (thaw func()) {
	d.t.Helper()
	holder := exec.Command("sh", "-c", `fsfreeze -f "$0" && echo frozen; cat; fsfreeze -u "$0"`, d.Mount)
	holder.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // an interrupt of the test is not its own
	holder.Stderr = os.Stderr
	hold, err := holder.StdinPipe()
	if err != nil {
		d.t.Fatal(err)
	}
	said, err := holder.StdoutPipe()
	if err == nil {
		err = holder.Start()
	}
	if err != nil {
		d.t.Fatal(err)
	}
	thaw = sync.OnceFunc(func() {
		hold.Close()
		if err := holder.Wait(); err != nil {
			d.t.Errorf("thaw %s: %v", d.Mount, err)
		}
	})
	d.t.Cleanup(thaw) // before the processes are killed that hang in it
	if line, _ := bufio.NewReader(said).ReadString('\n'); line != "frozen\n" {
		d.t.Fatalf("freeze %s: %q", d.Mount, line)
	}
	return thaw
}

// newClusterOnDisks is NewCluster with a disk for each node.
func newClusterOnDisks(t testing.TB, n int, settings string) (*framework.Cluster, map[*framework.Node]*disk) {
	t.Helper()
	c := framework.NewCluster(t, n, settings)
	disks := map[*framework.Node]*disk{}
	for _, nd := range c.Nodes {
		disks[nd] = newDisk(t, nd.DataDir)
	}
	return c, disks
}
