package explain

import (
	"strings"
	"testing"

	"limitd/internal/cli/calltrace"
	"limitd/internal/policy"
)

func TestReplayRecordsDeniedCostsUnderAlways(t *testing.T) {
	for charge, want := range map[string]string{"now": "admitted       2 calls", "always": "admitted       1 call,"} {
		text := []byte(`policy.p.rule = [{name = "r", limits = "log:10/1h", charge = "` + charge + `"}]`)
		doc, err := policy.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		replay, err := NewPolicyReplay(PolicyOptions{Text: text, Document: doc, Warn: func(string) {}})
		if err != nil {
			t.Fatal(err)
		}
		trace, err := calltrace.NewReader("calls", strings.NewReader("time,cost\n1700000000,6\n1700000001,6\n1700000002,1\n"), calltrace.Options{Fields: replay.Fields()})
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if err := replay.Run(&out, trace, false); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%s: %v\n%s", charge, err, &out)
		}
	}
}
