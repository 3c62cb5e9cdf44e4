package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"limitd/internal/base/osutil"
	"limitd/internal/cli/cmdutil"
)

// download is `snapshot save --output`.
func (c *remote) download(cmd *cobra.Command, output string) error {
	fetch := func(ctx context.Context, w io.Writer) error {
		progress := io.Discard
		if cmdutil.IsTerminal(cmd.ErrOrStderr()) {
			progress = cmd.ErrOrStderr()
		}
		fmt.Fprint(progress, "taking a snapshot")
		from, err := c.Backup(ctx, saveTimeout, w, func(done, total int64) {
			fmt.Fprintf(progress, "\rreceived %.1f of %.1f MiB (%d%%)", float64(done)/(1<<20), float64(total)/(1<<20), 100*done/total)
		})
		fmt.Fprintln(progress)
		if err == nil {
			warnIfStale(cmd, from)
		}
		return err
	}
	switch {
	case output == "":
		return errors.New("--output is empty: give a file, or - for standard output")
	case output != "-":
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		if err := replaceFile(output, func(w io.Writer) error { return fetch(ctx, w) }); err != nil {
			return err
		}
		return c.printPath(cmd, output)
	case c.JSON:
		return errors.New("--json cannot be used with --output -")
	case cmdutil.IsTerminal(cmd.OutOrStdout()):
		return errors.New("a backup is binary: redirect standard output, or give --output FILE")
	}
	return fetch(cmd.Context(), cmd.OutOrStdout())
}

// replaceFile gives path its new contents only once they are complete and on disk.
func replaceFile(path string, write func(io.Writer) error) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file: give a file name, or - for standard output", path)
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".limitd-*.partial")
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", path, osutil.Cause(err))
	}
	defer os.Remove(f.Name())
	if err := errors.Join(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
