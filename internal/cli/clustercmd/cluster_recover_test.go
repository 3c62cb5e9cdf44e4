package clustercmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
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

func TestRecoveryPlanSaysWhatIsKnownOfBackups(t *testing.T) {
	for want, reply := range map[string][]any{
		"release does not look":            {"survivor", "n1", "lost", "n2,n3"},
		"has no --backup-to":               {"newest", "unknown", "backup_age_ms", int64(-1)},
		"s3://b/ has none":                 {"newest", "unknown", "backup_to", "s3://b/"},
		"at most 2s\nThe survivor has all": {"newest", "survivor", "backup_age_ms", int64(1500)},
	} {
		plan, _ := cmdutil.Pairs(reply)
		var out strings.Builder
		explainRecovery(&out, plan, new(cobra.Command).Flags())
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in:\n%s", want, &out)
		}
	}
}
