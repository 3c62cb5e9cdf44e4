package record

import "testing"

func TestBackupBytes(t *testing.T) {
	const golden = "\xa4\x10"
	want := Backup{Time: 1042}
	got, err := DecodeBackup([]byte(golden))
	if err != nil || got != want || string(want.Append(nil)) != golden {
		t.Errorf("read %v, %v, and wrote %q", got, err, want.Append(nil))
	}
}

func TestRetentionBytes(t *testing.T) {
	const golden = "\xa4\x10\x06"
	want := Retention{Expired: 1042, Removed: 3}
	got, err := DecodeRetention([]byte(golden))
	if err != nil || got != want || string(want.Append(nil)) != golden {
		t.Errorf("decoded %+v, %v; encoded %q", got, err, want.Append(nil))
	}
}
