//go:build linux && kubernetes

package kubernetes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// cgroups has one directory in each cgroup v1 hierarchy, by its controllers, such as "cpu,cpuacct".
type cgroups map[string]string

// ownCgroups returns this process's groups. New ones are made below them, so their limits still apply.
func ownCgroups() (cgroups, error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	own := cgroups{}
	var found []string
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		dir := filepath.Join("/sys/fs/cgroup", strings.TrimPrefix(fields[1], "name="), fields[2])
		if fields[1] != "" && unix.Access(dir, unix.W_OK) == nil {
			own[fields[1]] = dir
			found = append(found, strings.Split(fields[1], ",")...)
		}
	}
	for _, controller := range []string{"cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "pids"} {
		if !slices.Contains(found, controller) {
			return nil, fmt.Errorf("no writable cgroup v1 hierarchy has the controller %s", controller)
		}
	}
	return own, nil
}

// child creates a group below each. After an error, it returns those that it has created.
func (c cgroups) child(name string) (cgroups, error) {
	children := cgroups{}
	for controllers, parent := range c {
		dir := filepath.Join(parent, name)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return children, err
		}
		children[controllers] = dir
		if controllers != "cpuset" {
			continue
		}
		for _, file := range []string{"cpuset.cpus", "cpuset.mems"} { // a new cpuset is empty
			value, err := os.ReadFile(filepath.Join(parent, file))
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, file), value, 0)
			}
			if err != nil {
				return children, err
			}
		}
	}
	return children, nil
}

func (c cgroups) add(pid int) error {
	for _, dir := range c {
		if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes the groups and all below them, once their processes have ended.
func (c cgroups) remove() error {
	return poll(30*time.Second, func() (err error) {
		for _, root := range c {
			var dirs []string
			filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
				if err == nil && d.IsDir() {
					dirs = append(dirs, path)
				}
				return nil
			})
			for _, dir := range slices.Backward(dirs) {
				err = errors.Join(err, os.Remove(dir))
			}
		}
		return err
	})
}
