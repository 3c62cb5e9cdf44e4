package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"limitd/internal/backup/s3"
)

const markerName = "founder"

var (
	// ErrHasBackups is why no empty cluster may start.
	ErrHasBackups = errors.New("has backups, so no empty cluster is started")
	// ErrUsed is why no cluster may start without an operator.
	ErrUsed = errors.New("has no backup, but has been used before")
)

// Mark records that a cluster exists, unless the prefix already says so. It needs no conditional
// write, which some servers lack.
func (b *Bucket) Mark(ctx context.Context, raftID string) error {
	objects, err := b.objects.List(ctx)
	if err != nil || slices.ContainsFunc(objects, func(o s3.Object) bool { return o.Name == markerName }) {
		return err
	}
	return b.objects.Put(ctx, markerName, s3.Text(raftID+"\n"))
}

// Claim returns nil if the node with that Raft ID is the first to mark the prefix. It can be repeated after any error.
func (b *Bucket) Claim(ctx context.Context, raftID string) error {
	if err := b.objects.Create(ctx, markerName, s3.Text(raftID+"\n")); err != nil {
		return err
	}
	return b.checkMarker(ctx, raftID)
}

func (b *Bucket) checkMarker(ctx context.Context, raftID string) error {
	body, err := b.objects.Get(ctx, markerName)
	if err != nil {
		return err
	}
	defer body.Close()
	text, err := io.ReadAll(io.LimitReader(body, 1024))
	if err == nil && string(text) != raftID+"\n" {
		return b.errUsed(markerName)
	}
	return err
}

func (b *Bucket) errUsed(name string) error {
	return fmt.Errorf("%s %w (it holds %.80q): if no cluster runs, start an empty one with `limitd cluster init`", b, ErrUsed, name)
}

// CheckUnused returns nil if the prefix holds nothing, or only the marker of the node with that Raft ID.
func (b *Bucket) CheckUnused(ctx context.Context, raftID string) error {
	objects, err := b.objects.List(ctx)
	if err != nil || len(objects) == 0 {
		return err
	}
	if slices.ContainsFunc(objects, func(o s3.Object) bool { return strings.HasSuffix(o.Name, suffix) }) {
		return fmt.Errorf("%s %w: restore with `limitd cluster init --from %[1]s`, or give a new cluster another prefix", b, ErrHasBackups)
	}
	for _, o := range objects {
		if o.Name != markerName {
			return b.errUsed(o.Name)
		}
	}
	return b.checkMarker(ctx, raftID)
}
