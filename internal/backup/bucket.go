// Package backup keeps a cluster's backups under a prefix of an S3 bucket, and chooses the one to restore.
//
// An object's name says all that is needed for that choice, so there is no index that could disagree with
// the objects. The prefix also has a marker, which says that a cluster has existed. See FORMAT.md.
package backup

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"limitd/internal/backup/s3"
	"limitd/snapshot"
)

// Bucket is the prefix that holds the backups. It is safe for concurrent use.
type Bucket struct {
	objects *s3.Prefix
	unread  atomic.Pointer[string] // the name of the last upload, if that could not be read back
}

// New takes a URL of the form s3://BUCKET/PREFIX. It makes no request.
func New(location string) (*Bucket, error) {
	if strings.HasSuffix(location, suffix) {
		return nil, errors.New("give a prefix, and not the name of a backup")
	}
	objects, err := s3.Parse(location)
	if err != nil {
		return nil, err
	}
	return &Bucket{objects: objects}, nil
}

// String returns the URL, which ends in a slash.
func (b *Bucket) String() string { return b.objects.String() }

// Upload verifies a backup, stores it and reads it back. FORMAT.md describes source, which may be "", and term.
func (b *Bucket) Upload(ctx context.Context, file io.ReaderAt, source string, term uint64) (name string, _ snapshot.Info, _ error) {
	hash, checksum := sha256.New(), md5.New()
	info, err := snapshot.Inspect(io.TeeReader(io.NewSectionReader(file, 0, 1<<62), io.MultiWriter(hash, checksum)))
	if err != nil {
		return "", info, fmt.Errorf("verify the backup: %w", err)
	}
	if info.Header.ClusterID == [16]byte{} {
		return "", info, errors.New("this node does not have its cluster's state yet")
	}
	name = newName(info, source, term)
	content := s3.Content{
		SectionReader: io.NewSectionReader(file, 0, info.Bytes),
		SHA256:        [sha256.Size]byte(hash.Sum(nil)),
		MD5:           [md5.Size]byte(checksum.Sum(nil)),
	}
	if err := b.objects.Put(ctx, name, content); err != nil {
		return "", info, err
	}
	return name, info, b.verify(ctx, name, content.SHA256[:])
}

var errDiffers = errors.New("differs from what was uploaded")

// verify reads an upload back, and deletes it if it differs. One that cannot be read stays, because it may be a
// final backup. The next upload takes its place, or else each retry would leave another copy.
func (b *Bucket) verify(ctx context.Context, name string, want []byte) error {
	err := b.readBack(ctx, name, want)
	if errors.Is(err, errDiffers) {
		return errors.Join(err, b.objects.Delete(ctx, name))
	}
	var unread *string
	if err != nil {
		unread = &name
	}
	if earlier := b.unread.Swap(unread); earlier != nil {
		_ = b.objects.Delete(ctx, *earlier) // otherwise it expires like any other
	}
	return err
}

func (b *Bucket) readBack(ctx context.Context, name string, want []byte) error {
	body, err := b.objects.Get(ctx, name)
	if err != nil {
		return err
	}
	defer body.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, body); err != nil {
		return fmt.Errorf("read %s%s: %w", b, name, err)
	}
	if !bytes.Equal(hash.Sum(nil), want) {
		return fmt.Errorf("%s%s %w", b, name, errDiffers)
	}
	return nil
}

// maxRemovals bounds the work of one Prune, so that it does not postpone the next backup.
const maxRemovals = 100

// Prune removes the expired backups of the cluster that has just uploaded the one named safe. It also returns
// a backup that another cluster has uploaded since this one's previous, or one without a name.
func (b *Bucket) Prune(ctx context.Context, safe string, keep time.Duration) (foreign Entry, _ error) {
	objects, err := b.objects.List(ctx)
	if err != nil {
		return foreign, err
	}
	all := entries(objects)
	foreign = foreignUpload(all, safe)
	_, names := notices(objects)
	names = append(names, expired(all, safe, keep)...)
	for _, name := range names[:min(len(names), maxRemovals)] {
		if err := b.objects.Delete(ctx, name); err != nil {
			return foreign, err
		}
	}
	return foreign, nil
}

// Newest returns the newest whole backup of a cluster. Its name is empty if there is none.
func (b *Bucket) Newest(ctx context.Context, clusterID string) (Entry, error) {
	objects, err := b.objects.List(ctx)
	return newestOf(entries(objects), clusterID), err
}
