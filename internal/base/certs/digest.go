package certs

import (
	"crypto/sha256"
	"fmt"
	"os"

	"limitd/internal/base/osutil"
)

// Digest identifies the contents of a list of files.
type Digest [sha256.Size]byte

// Sum returns the digest of files, following symbolic links. For a file that cannot be read, it
// covers the error. A pipe or a device counts as empty, because reading it could block.
func Sum(files ...string) Digest {
	h := sha256.New()
	for _, file := range files {
		var text []byte
		info, err := os.Stat(file)
		if err == nil && info.Mode().IsRegular() {
			text, err = osutil.ReadLimited(file, maxFile)
		}
		fmt.Fprintln(h, err, len(text))
		h.Write(text)
	}
	return Digest(h.Sum(nil))
}
