package membership

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"limitd/cluster/internal/datadir"
)

// Whatever a newer limitd puts behind the version of a file, a row or a message, this
// one says that it does not read it, and not that it is damaged; and it does not act on
// anything of it.
func TestVersionIsLookedAtBeforeAnythingElse(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	noise := func(n int) []byte {
		b := make([]byte, n)
		for i := range b {
			b[i] = byte(rng.Uint32())
		}
		return b
	}
	for name, newest := range map[string]struct {
		version uint8
		read    func(version byte, n int) error // what reads version with n bytes behind it says
	}{
		"identity": {1, func(v byte, n int) error {
			_, err := datadir.ParseIdentity(datadir.FormatText(fmt.Sprintf("limitd-identity %d", v), string(noise(n))))
			return err
		}},
		"joining": {1, func(v byte, n int) error {
			_, err := parseJoining(datadir.FormatText(fmt.Sprintf("limitd-joining %d", v), string(noise(n))))
			return err
		}},
	} {
		for version := byte(1); version != 0; version++ {
			if version <= newest.version {
				continue
			}
			for _, n := range []int{0, 1, 4, 9, 40, 900} {
				if err := newest.read(version, n); !errors.Is(err, datadir.ErrVersion) {
					t.Fatalf("%s of version %d with %d bytes: %v", name, version, n, err)
				}
			}
		}
	}
}

// A version that was damaged, with all the rest as it was written, is damage: a newer
// limitd would not help.
func TestDamagedVersionIsDamage(t *testing.T) {
	for bit := range 8 {
		for name, err := range map[string]error{
			"identity": func() error {
				_, err := datadir.ParseIdentity(bytes.Replace(datadir.FormatIdentity("n1-3f9a0c11"), []byte(" 1\n"), []byte{' ', '1' ^ 1<<bit, '\n'}, 1))
				return err
			}(),
			"joining": func() error {
				_, err := parseJoining(bytes.Replace(formatJoining(joinsAsVoter), []byte(" 1\n"), []byte{' ', '1' ^ 1<<bit, '\n'}, 1))
				return err
			}(),
		} {
			if err == nil || errors.Is(err, datadir.ErrVersion) {
				t.Errorf("bit %d of the version of the %s: %v", bit, name, err)
			}
		}
	}
}
