// Package diskfault makes a real disk fail under a running process. It needs Linux and root.
package diskfault

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"limitd/internal/testutil/testenv"
)

// Disk is an ext4 file system in a file. It can lose power, stall and fill up without affecting the machine.
type Disk struct {
	Image, Mount string

	mu     sync.Mutex
	dark   bool // the power is cut
	full   bool
	frozen bool
}

// New makes an empty file system in a sparse image, and mounts it.
func New(image, mount string, size int64) (*Disk, error) {
	d := &Disk{Image: image, Mount: mount}
	if err := errors.Join(os.MkdirAll(mount, 0o700), os.WriteFile(image, nil, 0o600), os.Truncate(image, size)); err != nil {
		return nil, err
	}
	return d, d.shell(`mkfs.ext4 -q -F -m 0 "$1"; ` + attach) // -m 0 reserves no space for root
}

// attach mounts the image through a new loop device, which disappears with the mount. After a power
// Cut, another mount namespace may still hold the dead file system on the old device.
const attach = `loop=$(losetup --find --show "$1"); trap 'losetup --detach $loop' EXIT; mount "$loop" "$2"`

// shell runs a script with the image and the mount point as its arguments.
func (d *Disk) shell(script string) error {
	if out, err := exec.Command("sh", "-ec", script, "sh", d.Image, d.Mount).CombinedOutput(); err != nil {
		return fmt.Errorf("disk %s: %w: %s", d.Image, err, out)
	}
	return nil
}

// Close unmounts the disk, which disappears once no process uses it.
func (d *Disk) Close() error { return d.shell(`umount -l "$2"`) }

// Cut is the moment the power goes: from now on nothing reaches the disk, and what
// was not synced is lost.
func (d *Disk) Cut() error {
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
	if err := d.ioctl(shutdown, noLogFlush); err != nil {
		return err
	}
	d.mu.Lock()
	d.dark = true
	d.mu.Unlock()
	return nil
}

// Back mounts what survived, if the power was cut. No process may use the disk.
func (d *Disk) Back() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.dark {
		return nil
	}
	err := d.shell(`umount "$2"; ` + attach)
	d.dark = err != nil
	return err
}

// Fill takes the free space except leave bytes.
func (d *Disk) Fill(leave int64) error {
	d.mu.Lock()
	d.full = true
	d.mu.Unlock()
	f, err := os.OpenFile(d.filler(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	at := st.Size()
	for step := int64(1) << 30; step >= 4096; { // as much as there is, in ever smaller pieces
		var fs unix.Statfs_t
		if err := unix.Statfs(d.Mount, &fs); err != nil {
			return err
		}
		take := min(step, int64(fs.Bavail)*fs.Bsize-leave)
		if take < 4096 {
			break
		}
		switch err = unix.Fallocate(int(f.Fd()), 0, at, take); {
		case err == nil:
			at += take
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.ENOSPC):
			step /= 2
		default:
			return fmt.Errorf("fill %s: %w", d.Mount, err)
		}
	}
	return nil
}

// Drain frees what Fill took.
func (d *Disk) Drain() error {
	d.mu.Lock()
	d.full = false
	d.mu.Unlock()
	if err := os.Remove(d.filler()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

func (d *Disk) filler() string { return filepath.Join(d.Mount, "filler") }

// Freeze makes every write wait until Thaw. That outlasts this process, so the caller needs a guard.
func (d *Disk) Freeze() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.frozen {
		return nil
	}
	const freeze = 0xc0045877 // FIFREEZE
	err := d.ioctl(freeze, 0)
	d.frozen = err == nil
	return err
}

// Thaw ends a Freeze.
func (d *Disk) Thaw() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.frozen {
		return nil
	}
	const thaw = 0xc0045878 // FITHAW
	err := d.ioctl(thaw, 0)
	d.frozen = err != nil
	return err
}

// ioctl makes a request to the file system.
func (d *Disk) ioctl(request, flags uint32) error {
	fd, err := unix.Open(d.Mount, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if _, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), uintptr(request), uintptr(unsafe.Pointer(&flags))); e != 0 {
		return fmt.Errorf("ioctl %#x of %s: %w", request, d.Mount, e)
	}
	return nil
}

// Heal ends all that was done to the disk. If the power is cut, nobody uses it.
func (d *Disk) Heal() error { return errors.Join(d.Thaw(), d.Back(), d.Drain()) }

// Well reports whether the disk takes writes.
func (d *Disk) Well() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.dark && !d.full && !d.frozen
}

// Small mounts a small file system in memory until the test ends, and returns its path.
func Small(t testing.TB, size int) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", size)); err != nil {
		testenv.Missing(t, "needs root to mount a file system: %v", err)
	}
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}
