package backup

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"limitd/internal/backup/s3"
)

// Choice is the backup that a URL stands for.
type Choice struct {
	bucket *Bucket
	name   string
	taken  time.Time

	// Unfinished says that a node began to stop after this backup, and has uploaded no final one.
	Unfinished bool
}

// Choose takes the URL of an object whose name ends in ".snapshot", or of a prefix. A prefix stands for the
// newest backup of the last cluster in a line of restores.
func Choose(ctx context.Context, location string) (Choice, error) {
	name := ""
	if strings.HasSuffix(location, suffix) {
		location, name = path.Split(location)
	}
	b, err := New(location)
	if err != nil {
		return Choice{}, err
	}
	objects, err := b.objects.List(ctx)
	if err != nil {
		return Choice{}, err
	}
	if name == "" {
		if stopping, _ := notices(objects); stopping {
			return Choice{}, ErrStopping
		}
		newest := heads(entries(objects))
		c, err := b.chooseHead(newest)
		c.Unfinished = err == nil && slices.ContainsFunc(objects, func(o s3.Object) bool {
			return strings.HasPrefix(o.Name, noticePrefix) && o.Uploaded.After(newest[0].Uploaded)
		})
		return c, err
	}
	objects = slices.DeleteFunc(objects, func(o s3.Object) bool { return o.Name != name })
	if len(objects) == 0 {
		return Choice{}, fmt.Errorf("%s has no object %.200q", b, name)
	}
	if named := entries(objects); len(named) > 0 {
		return b.chooseHead(named)
	}
	return Choice{bucket: b, name: name, taken: objects[0].Uploaded}, nil
}

func (b *Bucket) choice(e Entry) Choice { return Choice{bucket: b, name: e.Name, taken: e.Taken} }

func (b *Bucket) chooseHead(heads []Entry) (Choice, error) {
	switch len(heads) {
	case 0:
		return Choice{}, fmt.Errorf("%s has no backup that --backup-to has made: check the prefix, or give the URL of a %s object", b, suffix)
	case 1:
		return b.choice(heads[0]), nil
	}
	var list strings.Builder
	for _, e := range heads {
		fmt.Fprintf(&list, "\n  %v, %d bytes", b.choice(e), e.Size)
	}
	return Choice{}, fmt.Errorf("%s has backups of %d clusters, and none continues the others. Give one of their newest, and later move the other clusters' objects away:%s", b, len(heads), &list)
}

// Name returns the name of the backup's object.
func (c Choice) Name() string { return c.name }

// String returns the backup's URL and age.
func (c Choice) String() string {
	return fmt.Sprintf("%s%s (%v old)", c.bucket, c.name, max(time.Since(c.taken), 0).Round(time.Second))
}

// Open begins the download. Whoever reads a backup verifies it.
func (c Choice) Open(ctx context.Context) (io.ReadCloser, error) {
	return c.bucket.objects.Get(ctx, c.name)
}

// Previous returns the backup before this one. ok is false if there is none, or the prefix cannot be listed.
func (c Choice) Previous(ctx context.Context) (_ Choice, ok bool) {
	objects, _ := c.bucket.objects.List(ctx)
	e := before(entries(objects), c.name)
	return c.bucket.choice(e), e.Name != ""
}
