package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"

	"github.com/hashicorp/raft"

	"limitd/snapshot"
)

// copyBytes of entries are written at once; tests write fewer.
var copyBytes = 4 << 20

func logBounds(b source) (first, last uint64, err error) {
	if first, err = b.FirstIndex(); err == nil {
		last, err = b.LastIndex()
	}
	return first, last, err
}

// copyAll copies the values and entries of src, which is at path, to the empty dst.
func copyAll(dst Backend, src source, path string) error {
	values, err1 := src.Values()
	first, last, err2 := logBounds(src)
	if err := errors.Join(err1, err2); err != nil {
		return Corrupt(path, err)
	}
	if err := dst.SetValues(values); err != nil {
		return err
	}
	var batch []*raft.Log
	size := 0
	for i := max(first, 1); i <= last; i++ {
		l := &raft.Log{}
		if err := src.GetLog(i, l); err != nil {
			return Corrupt(path, err)
		}
		batch = append(batch, l)
		if size += rowFixed + len(l.Data); size < copyBytes && i < last {
			continue
		}
		if err := dst.StoreLogs(batch); err != nil {
			return err
		}
		batch, size = nil, 0
		snapshot.Failpoint("migrate.batch")
	}
	return nil
}

// verifyCopy compares every value and entry of dst with src.
func verifyCopy(dst, src source) error {
	got, err1 := dst.Values()
	want, err2 := src.Values()
	gotFirst, gotLast, err3 := logBounds(dst)
	first, last, err4 := logBounds(src)
	switch err := errors.Join(err1, err2, err3, err4); {
	case err != nil:
		return err
	case !maps.EqualFunc(got, want, bytes.Equal):
		return errors.New("the stable store differs from the original")
	case gotFirst != first || gotLast != last:
		return fmt.Errorf("the copy has entries %d to %d, expected %d to %d", gotFirst, gotLast, first, last)
	}
	for i := max(first, 1); i <= last; i++ {
		var a, b raft.Log
		if err := errors.Join(src.GetLog(i, &a), dst.GetLog(i, &b)); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if a.Term != b.Term || a.Type != b.Type || !bytes.Equal(a.Data, b.Data) {
			return fmt.Errorf("entry %d differs from the original", i)
		}
	}
	return nil
}
