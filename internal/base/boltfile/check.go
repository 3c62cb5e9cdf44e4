// Package boltfile is the only code that knows bbolt's page layout. Its tests fail if the library's
// format changes.
//
// bbolt checks only its two meta pages and can crash on other corruption, so this package verifies
// a file before bbolt opens it. It also builds a file from sorted records page by page, for large
// snapshots, because bbolt's transactions are slower and allocate memory for each record.
package boltfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"

	"limitd/internal/base/osutil"
)

// The layout of a bbolt file, version 2, in the machine's byte order. A page begins with id(8) flags(2) count(2) overflow(4); a meta
// page goes on with magic(4) version(4) page size(4) flags(4) root(8) sequence(8) freelist(8) high water(8) txid(8) checksum(8).
const (
	boltMagic      = 0xED0CDAED
	boltVersion    = 2
	boltPageHeader = 16
	boltMetaLen    = 64
	boltBucketLen  = 16 // root page, sequence; a small bucket follows as a page of its own if the root is 0
	ElementSize    = 16 // branch: pos(4) ksize(4) page(8); leaf: flags(4) pos(4) ksize(4) vsize(4); pos counts from the element
	boltNoFreelist = ^uint64(0)
	boltMaxDepth   = 64

	boltBranch, boltLeaf, boltMeta, boltFreelist = 1, 2, 4, 16 // flags of a page
	boltBucket                                   = 1           // flag of a leaf element
)

// The errors that [Check] wraps.
var (
	ErrCorrupt = errors.New("corrupt")
	ErrVersion = errors.New("unknown format version")
)

// Info describes a valid file.
type Info struct {
	Pages   uint64 // pages in use, including free ones
	TxID    uint64 // ID of the newest transaction
	EmptyTx bool   // that transaction changed no bucket
}

// Check says whether bbolt can open the file at path without harm, and otherwise what is wrong with it: both meta pages, the size,
// and every page that is reachable. It must come before bolt.Open, which panics on pages that are missing or out of shape, in part in a
// goroutine where nobody can recover, and leaves its lock behind when somebody does. It is stricter than bbolt in one point: bbolt
// goes back one transaction, without a word, when the newer meta page fails its checksum. For a database whose transactions were
// acknowledged that is loss, so one bad meta page is damage too; a write that is cut off by a power cut does not tear within the one
// sector that the meta data takes.
//
// Contents are not checked, since bbolt keeps no checksums of them: its users must. Nobody may be writing to the file. Errors wrap
// ErrCorrupt, or come from the system: an absent file is os.ErrNotExist, an empty one is damaged.
func Check(path string) (Info, error) {
	f, err := os.Open(path)
	if err != nil {
		return Info{}, err
	}
	defer f.Close()
	osutil.Prefetch(f) // all of it will be read, here and by bolt, in no order
	st, err := f.Stat()
	if err != nil {
		return Info{}, err
	}
	c := boltCheck{f: f, path: path, size: st.Size()}
	root, freelist, err := c.metas()
	if err != nil {
		return Info{}, err
	}
	c.seen = make([]uint64, c.high/64+1)
	c.seen[0] = 3 // the meta pages
	if err := c.tree(root, nil, nil, 0); err != nil {
		return Info{}, err
	}
	if freelist != boltNoFreelist {
		err = c.free(freelist)
	}
	return Info{Pages: c.high, TxID: c.txid, EmptyTx: c.roots[0] == c.roots[1]}, err
}

type boltCheck struct {
	f        *os.File
	path     string
	size     int64
	pageSize uint64
	txid     uint64
	roots    [2]uint64                // of each meta page
	high     uint64                   // pages at and above it are not in use
	seen     []uint64                 // a bit for each page that something refers to
	pages    [boltMaxDepth + 1][]byte // the page that is being looked at on each level
}

func (c *boltCheck) bad(format string, args ...any) error {
	return fmt.Errorf("%s is %w: %s", c.path, ErrCorrupt, fmt.Sprintf(format, args...))
}

// metas checks the meta pages and the size, and returns root page and freelist page of the newer.
func (c *boltCheck) metas() (root, freelist uint64, err error) {
	for i := range uint64(2) {
		var b [boltPageHeader + boltMetaLen]byte
		at := int64(i * c.pageSize)
		if _, err := c.f.ReadAt(b[:], at); osutil.IsResourceError(err) {
			return 0, 0, err
		} else if err != nil {
			return 0, 0, c.bad("file of %d bytes is too short for meta page %d", c.size, i)
		}
		m := b[boltPageHeader:]
		ne := binary.NativeEndian
		sum := fnv.New64a()
		sum.Write(m[:56])
		size := uint64(ne.Uint32(m[8:]))
		switch {
		case ne.Uint32(m) != boltMagic:
			return 0, 0, c.bad("meta page %d has invalid magic %08x", i, ne.Uint32(m))
		case sum.Sum64() != ne.Uint64(m[56:]):
			return 0, 0, c.bad("checksum mismatch in meta page %d", i)
		case ne.Uint32(m[4:]) != boltVersion:
			return 0, 0, fmt.Errorf("%s: %w %d of the bbolt file", c.path, ErrVersion, ne.Uint32(m[4:]))
		case size < 1024 || size&(size-1) != 0 || i == 1 && size != c.pageSize:
			return 0, 0, c.bad("meta page %d has invalid page size %d", i, size)
		}
		c.pageSize, c.roots[i] = size, ne.Uint64(m[16:])
		if txid := ne.Uint64(m[48:]); i == 0 || txid > c.txid {
			c.txid = txid
			root, freelist, c.high = ne.Uint64(m[16:]), ne.Uint64(m[32:]), ne.Uint64(m[40:])
		}
	}
	if c.high > uint64(c.size)/c.pageSize {
		return 0, 0, c.bad("file is truncated: %d bytes, expected %d pages of %d bytes", c.size, c.high, c.pageSize)
	}
	return root, freelist, nil
}
