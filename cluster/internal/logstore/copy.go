package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"

	"github.com/hashicorp/raft"

	"limitd/snapshot"
)

// copyBytes is about how many bytes of entries copyAll writes at once. Tests lower it.
var copyBytes = 4 << 20

// copyAll copies the values and entries of src to the empty dst. An error or a crash leaves a
// partial copy, which the caller must not use. srcPath is for error messages.
func copyAll(dst Backend, src backendReader, srcPath string) error {
	values, valuesErr := src.Values()
	first, last, boundsErr := logBounds(src)
	if err := errors.Join(valuesErr, boundsErr); err != nil {
		return Corrupt(srcPath, err)
	}
	if err := dst.SetValues(values); err != nil {
		return err
	}
	var batch []*raft.Log
	size := 0
	for i := max(first, 1); i <= last; i++ {
		l := &raft.Log{}
		if err := src.GetLog(i, l); err != nil {
			return Corrupt(srcPath, err)
		}
		batch = append(batch, l)
		size += rowOverhead + len(l.Data)
		if size < copyBytes && i < last {
			continue
		}
		if err := dst.StoreLogs(batch); err != nil {
			return err
		}
		batch = nil
		size = 0
		snapshot.Failpoint("migrate.batch")
	}
	return nil
}

// verifyCopy returns an error unless dst has exactly the values and entries of src.
func verifyCopy(dst, src backendReader) error {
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
