package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"limitd/cluster/internal/datadir"
)

// sealedText is a small text file of any content with a right checksum.
func sealedText(header, content string) []byte {
	s := header + "\n" + content
	return fmt.Appendf(nil, "%s%08x\n", s, crc32.Checksum([]byte(s), crc32.MakeTable(crc32.Castagnoli)))
}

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
			_, err := datadir.ParseIdentity(sealedText(fmt.Sprintf("limitd-identity %d", v), string(noise(n))))
			return err
		}},
		"joining": {1, func(v byte, n int) error {
			_, err := parseJoining(sealedText(fmt.Sprintf("limitd-joining %d", v), string(noise(n))))
			return err
		}},
	} {
		for version := byte(1); version != 0; version++ {
			if version <= newest.version {
				continue
			}
			for _, n := range []int{0, 1, 4, 9, 40, 900} {
				if err := newest.read(version, n); !errors.Is(err, ErrVersion) {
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
			if err == nil || errors.Is(err, ErrVersion) {
				t.Errorf("bit %d of the version of the %s: %v", bit, name, err)
			}
		}
	}
}

// A node does not start with a file of a newer limitd, says which, and leaves it alone:
// what mends damage would destroy what is whole.
func TestNodeLeavesTheFilesOfANewerLimitdAlone(t *testing.T) {
	t.Parallel()
	for file, content := range map[string][]byte{
		datadir.IdentityFile: sealedText("limitd-identity 2", "n1\n3f9a0c11\n"),
		datadir.JoiningFile:  sealedText("limitd-joining 2", "witness\n"),
		"unfinished":         sealedText("limitd-unfinished 2", "moved\n"),
	} {
		runVirtual(t, file, func(t *testing.T) {
			c := startTestCluster(t, 1)
			tn := c.leader()
			if err := tn.Close(); err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(tn.cfg.DataDir, file)
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			n, err := Open(tn.cfg, nil)
			if err == nil {
				n.Close()
			}
			wantNewer(t, err, path)
			if err != nil && (strings.Contains(err.Error(), "mv ") || strings.Contains(err.Error(), "corrupt")) {
				t.Errorf("it is called damaged: %v", err)
			}
			if now, _ := os.ReadFile(path); !bytes.Equal(now, content) {
				t.Errorf("the file is now %q", now)
			}
		})
	}
}
