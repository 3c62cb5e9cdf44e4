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
		return b.chooseHead(heads(entries(objects)))
	}
	objects = slices.DeleteFunc(objects, func(o s3.Object) bool { return o.Name != name })
	if len(objects) == 0 {
		return Choice{}, fmt.Errorf("%s has no object %.200q", b, name)
	}
	if named := entries(objects); len(named) > 0 {
		return b.chooseHead(named)
	}
	return Choice{b, name, objects[0].Uploaded}, nil
}

func (b *Bucket) chooseHead(heads []Entry) (Choice, error) {
	switch len(heads) {
	case 0:
		return Choice{}, fmt.Errorf("%s has no backup that --backup-to has made: check the prefix, or give the URL of a %s object", b, suffix)
	case 1:
		return Choice{b, heads[0].Name, heads[0].Taken}, nil
	}
	var list strings.Builder
	for _, e := range heads {
		fmt.Fprintf(&list, "\n  %v, %d bytes", Choice{b, e.Name, e.Taken}, e.Size)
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
