// Package osutil holds the operating system helpers that several packages share.
package osutil

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Glob returns the sorted paths of the entries of dir whose names match pattern.
// Unlike [filepath.Glob], it takes dir literally and reports I/O errors. A missing
// directory has no entries.
func Glob(dir, pattern string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var paths []string
	for _, e := range entries {
		ok, err := filepath.Match(pattern, e.Name())
		if err != nil {
			return nil, err
		}
		if ok {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, nil
}

var resourceErrors = []error{
	fs.ErrPermission, unix.EROFS,
	unix.ENOMEM, unix.ENOBUFS, unix.EAGAIN, unix.EINTR, unix.EBUSY,
	unix.EMFILE, unix.ENFILE, unix.ENOLCK,
	unix.ENOSPC, unix.EDQUOT, unix.EFBIG,
	unix.ENODEV, errors.ErrUnsupported, // a file system without mmap or locks
}

// IsResourceError reports whether the system denied access or ran out of something.
// Such an error says nothing about the contents of a file.
func IsResourceError(err error) bool {
	return slices.ContainsFunc(resourceErrors, func(target error) bool { return errors.Is(err, target) })
}

// MapSize returns how much address space to reserve for a mapped file: want, but at
// most a sixteenth of the process's limit. A node maps several files at once, and
// the heap needs the rest.
func MapSize(want int64) int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &limit); err != nil {
		return int(want)
	}
	return int(min(uint64(want), limit.Cur/16))
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// ShellQuote quotes a path, if necessary, for a command that a message tells the
// operator to run.
func ShellQuote(path string) string {
	if plainWord.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

// Sleep waits for d or until ctx ends, and reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Fields returns the lines of the form name:value, as in a file of /proc or a reply to INFO.
func Fields(text string) map[string]string {
	fields := make(map[string]string)
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && !strings.HasPrefix(name, "#") {
			fields[name] = value
		}
	}
	return fields
}
