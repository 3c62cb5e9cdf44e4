package clustercmd

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestPrintedRecoveryCommandIsQuotedAndHasNoPassword(t *testing.T) {
	cmd := &cobra.Command{}
	new(remote).AddFlags(cmd)
	if err := cmd.ParseFlags([]string{"--addr", "redis://ann:secret@a,redis://b:1", "--password", "secret", "--cacert", "it's $HOME", "--tls"}); err != nil {
		t.Fatal(err)
	}
	const want = ` --addr=redis://ann:PASSWORD@a,redis://b:1 --cacert='it'\''s $HOME' --password=PASSWORD --tls=true`
	if got := connectionFlags(cmd.Flags()); got != want {
		t.Error(got)
	}
}
