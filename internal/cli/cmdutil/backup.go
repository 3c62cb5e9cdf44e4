package cmdutil

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/backup"
	"limitd/internal/backup/s3"
	"limitd/internal/base/osutil"
	"limitd/snapshot"
)

// OpenBackup opens a file, standard input for "-", or the backup that an S3 URL stands for.
func OpenBackup(cmd *cobra.Command, from string) (io.ReadCloser, error) {
	switch {
	case from == "-":
		return io.NopCloser(cmd.InOrStdin()), nil
	case s3.IsURL(from):
		_, err := backup.Choose(cmd.Context(), from)
		if err == backup.ErrStopping {
			err = nil
		}
		return &download{cmd: cmd, from: from}, err
	}
	return os.Open(from)
}

// AdviseOnCorruption adds the previous backup to err, if that says that a result of OpenBackup from S3 is corrupt.
// It goes by the text, because a node may have found the corruption.
func AdviseOnCorruption(opened io.Reader, err error) error {
	d, ok := opened.(*download)
	if !ok || err == nil || d.choice.Name() == "" {
		return err
	}
	if !strings.Contains(err.Error(), " is "+snapshot.ErrDamaged.Error()) {
		return err
	}
	previous, ok := d.choice.Previous(d.cmd.Context())
	if !ok {
		return err
	}
	return fmt.Errorf("%w; if that happens again, give the URL of the backup before it: %v", err, previous)
}

// download chooses its backup at the first read. It is a client.Renewable, because the old nodes may upload a newer
// one while a command waits for new nodes.
type download struct {
	cmd    *cobra.Command
	from   string
	choice backup.Choice
	body   io.ReadCloser
}

func (d *download) Read(b []byte) (int, error) {
	if d.body == nil {
		if err := d.open(d.cmd.Context()); err != nil {
			return 0, err
		}
	}
	return d.body.Read(b)
}

func (d *download) open(ctx context.Context) (err error) {
	d.choice, err = backup.Choose(ctx, d.from)
	if err == backup.ErrStopping {
		fmt.Fprintln(d.cmd.ErrOrStderr(), "waiting:", err)
	}
	for err == backup.ErrStopping && osutil.Sleep(ctx, time.Second) {
		d.choice, err = backup.Choose(ctx, d.from)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(d.cmd.ErrOrStderr(), "using", d.choice)
	if d.choice.Unfinished {
		Warn(d.cmd, "a node has stopped later without a final backup, so its last calls are missing")
	}
	d.body, err = d.choice.Open(ctx)
	return err
}

func (d *download) Renew(ctx context.Context) bool {
	if now, err := backup.Choose(ctx, d.from); err == nil && now.Name() == d.choice.Name() {
		return false
	}
	d.Close()
	d.body = nil
	return true
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	return d.body.Close()
}
