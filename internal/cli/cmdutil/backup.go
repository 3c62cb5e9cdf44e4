package cmdutil

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"limitd/internal/backup"
	"limitd/internal/backup/s3"
)

// OpenBackup opens a file, standard input for "-", or the backup that an S3 URL stands for.
func OpenBackup(cmd *cobra.Command, from string) (io.ReadCloser, error) {
	switch {
	case from == "-":
		return io.NopCloser(cmd.InOrStdin()), nil
	case s3.IsURL(from):
		_, err := backup.Choose(cmd.Context(), from)
		return &download{cmd: cmd, from: from}, err
	}
	return os.Open(from)
}

// download chooses its backup at the first read. While a command waits for new nodes, the old ones may upload a newer one.
type download struct {
	cmd  *cobra.Command
	from string
	body io.ReadCloser
}

func (d *download) Read(b []byte) (int, error) {
	if d.body == nil {
		choice, err := backup.Choose(d.cmd.Context(), d.from)
		if err != nil {
			return 0, err
		}
		fmt.Fprintln(d.cmd.ErrOrStderr(), "using", choice)
		d.body, err = choice.Open(d.cmd.Context())
		if err != nil {
			return 0, err
		}
	}
	return d.body.Read(b)
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	return d.body.Close()
}
