package server

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"limitd/cluster"
	"limitd/internal/base/osutil"
	"limitd/internal/config"
)

// nodeIDFile keeps the id of a node that runs without a configuration file.
const nodeIDFile = "node-id"

// NodeID returns the id that dir belongs to. A new directory takes asked, or
// "n-" and six random hex digits if asked is empty.
func NodeID(dir, asked string) (string, error) {
	id, err := keptNodeID(dir)
	switch {
	case err == nil && asked != "" && asked != id:
		return "", fmt.Errorf("--node %s: %s belongs to node %s", asked, dir, id)
	case err == nil || errors.Is(err, errWhose) && asked != "": // opening the node says more
		return cmp.Or(id, asked), nil
	case !errors.Is(err, fs.ErrNotExist):
		return "", err
	}
	if id = asked; id == "" {
		var b [3]byte
		rand.Read(b[:]) // never fails
		id = "n-" + hex.EncodeToString(b[:])
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("cannot create data directory %s: %w", dir, osutil.Cause(err))
	}
	if err := osutil.WriteAtomic(filepath.Join(dir, nodeIDFile), id+"\n"); err != nil {
		return "", fmt.Errorf("cannot save the node ID in %s: %w", dir, osutil.Cause(err))
	}
	return id, nil
}

// KeptNodeID returns the id that dir belongs to, or "" if it has none or that cannot be read.
func KeptNodeID(dir string) string {
	id, _ := keptNodeID(dir)
	return id
}

// errWhose is for a directory with a node whose identity cannot be read.
var errWhose = errors.New("cannot determine the node ID: pass --node")

// keptNodeID is the id that dir belongs to, or an fs.ErrNotExist. A directory that
// was made with a configuration file, or restored, has only the node's identity.
func keptNodeID(dir string) (string, error) {
	file := filepath.Join(dir, nodeIDFile)
	kept, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(dir); err != nil {
			return "", err
		}
		id, err := cluster.NodeOf(dir)
		switch {
		case errors.Is(err, cluster.ErrNoNode):
			err = fs.ErrNotExist
		case err != nil:
			err = fmt.Errorf("%w (%v)", errWhose, err)
		}
		return id, err
	}
	if err != nil {
		return "", fmt.Errorf("cannot read %s: %w", file, osutil.Cause(err))
	}
	id := strings.TrimSpace(string(kept))
	if err := config.CheckNodeID(id); err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	return id, nil
}
