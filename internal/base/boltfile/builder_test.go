package boltfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"
)

func TestEveryBranchHasTwoChildren(t *testing.T) {
	for n := range 200 {
		tr := NewBuilder(512, 64) // at most three to a branch
		for i := range n {
			tr.Put(fmt.Appendf(nil, "%08d", i), []byte("v"))
		}
		tr.Finish([]byte("records"))
		for at := 0; at < len(tr.Pages); at += 512 {
			if flags, count := binary.NativeEndian.Uint16(tr.Pages[at+8:]), binary.NativeEndian.Uint16(tr.Pages[at+10:]); flags == boltBranch && count < 2 {
				t.Fatalf("%d records: a branch to %d", n, count)
			}
		}
	}
}

// This test fails if bbolt changes its format. It compares our pages with bbolt's for
// the same records, and has each side verify the other's file.
func TestFormatMatchesBbolt(t *testing.T) {
	const pageSize = 4096
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	name, value := []byte("records"), bytes.Repeat([]byte("v"), 100)
	for _, records := range []int{20, 5000} { // one leaf; branches
		ours, theirs := filepath.Join(t.TempDir(), "ours"), filepath.Join(t.TempDir(), "theirs")
		b := NewBuilder(pageSize, pageSize)
		db, err := bolt.Open(theirs, 0o600, &bolt.Options{PageSize: pageSize})
		must(err)
		must(db.Update(func(tx *bolt.Tx) error {
			bucket, err := tx.CreateBucket(name)
			for i := 0; i < records && err == nil; i++ {
				key := fmt.Appendf(nil, "%08d", i)
				b.Put(key, value)
				err = bucket.Put(key, value)
			}
			return err
		}))
		must(db.Close())
		metas := b.Finish([]byte("empty"), name)
		must(os.WriteFile(ours, append(metas, b.Pages...), 0o600))

		file, err := os.ReadFile(theirs)
		must(err)
		if !bytes.HasPrefix(file, metas[:boltPageHeader+16]) {
			t.Error("the magic, version, page size or flags differ")
		}
		if leaf := b.Pages[8:pageSize]; records == 20 && !bytes.Contains(file, leaf) {
			t.Error("bbolt writes a different leaf page")
		}
		for _, path := range []string{ours, theirs} {
			info, err := Check(path)
			must(err)
			db, err := bolt.Open(path, 0o600, nil)
			must(err)
			must(db.View(func(tx *bolt.Tx) error {
				for err := range tx.Check() {
					t.Error(err)
				}
				if n := tx.Bucket(name).Stats().KeyN; n != records || uint64(tx.ID()) != info.TxID || uint64(tx.Size()) != info.Pages*pageSize {
					t.Errorf("%s: %+v; bbolt sees %d records and %d bytes in transaction %d", path, info, n, tx.Size(), tx.ID())
				}
				return nil
			}))
			must(db.Close())
		}
	}
}
