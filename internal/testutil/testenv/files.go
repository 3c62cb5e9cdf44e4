package testenv

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// BoltSize returns the end of the last page that a bbolt file has in use.
func BoltSize(t testing.TB, path string) int64 {
	t.Helper()
	file, err := os.Open(path)
	Must(t, err)
	defer file.Close()
	var pages, newest uint64
	for i := range int64(2) {
		var meta [16 + 64]byte
		if _, err := file.ReadAt(meta[:], i*int64(os.Getpagesize())); err != nil {
			t.Fatal(err)
		}
		ne := binary.NativeEndian
		if txid := ne.Uint64(meta[16+48:]); i == 0 || txid > newest {
			newest, pages = txid, ne.Uint64(meta[16+40:])
		}
	}
	return int64(pages) * int64(os.Getpagesize())
}

// Flip corrupts one byte of a file.
func Flip(t testing.TB, path string, at int64, bits byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	Must(t, err)
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= bits
	if _, err := f.WriteAt(b[:], at); err != nil {
		t.Fatal(err)
	}
}

// WriteFile writes a file, or ends the test.
func WriteFile(t testing.TB, path, content string) {
	t.Helper()
	Must(t, os.WriteFile(path, []byte(content), 0o600))
}

// ReadFile reads a file, or ends the test.
func ReadFile(t testing.TB, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	Must(t, err)
	return string(b)
}

// ReadTree returns the files under a directory, by their relative paths.
func ReadTree(t testing.TB, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		files[strings.TrimPrefix(path, dir+"/")] = string(b)
		return err
	})
	Must(t, err)
	return files
}

// TempFile writes a file into a new temporary directory, and returns its path.
func TempFile(t testing.TB, text string) string {
	file := filepath.Join(t.TempDir(), "file")
	Must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// Redirect makes the descriptor fd refer to the file of the descriptor source. No child process inherits it.
func Redirect(source, fd int) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	defer unix.CloseOnExec(fd)
	return unix.Dup2(source, fd)
}
