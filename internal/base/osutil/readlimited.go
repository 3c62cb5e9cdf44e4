package osutil

import (
	"fmt"
	"io"
	"os"
)

// ReadLimited reads a file of at most limit bytes. Its errors do not repeat the path.
func ReadLimited(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, Cause(err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	if err != nil {
		return nil, Cause(err)
	}
	if len(b) > limit {
		return nil, fmt.Errorf("the file is larger than %d bytes", limit)
	}
	return b, nil
}
