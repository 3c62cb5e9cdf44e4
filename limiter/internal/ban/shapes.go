package ban

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"

	"limitd/internal/policy"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

const maxShapes = 256

// ShapeCache keeps the last record of shapes that was decoded. It is safe for concurrent use, and
// the zero value is ready.
type ShapeCache struct{ last atomic.Pointer[decodedShapes] }

type decodedShapes struct {
	record.BanShapes
	stored []byte
}

// shapes returns the record of the shapes in use. The result is shared, and must not be modified.
func (l *List) shapes() *record.BanShapes {
	system := l.tx.System()
	b, _, found := system.Get(system.Key(record.BanSpace, nil), record.ShapesSubkey)
	if last := l.cache.last.Load(); last != nil && bytes.Equal(last.stored, b) {
		return &last.BanShapes
	}
	read := &decodedShapes{stored: bytes.Clone(b)}
	if found {
		shapes, err := record.DecodeBanShapes(b)
		if err != nil {
			l.tx.Decoded(err)
			return &record.BanShapes{}
		}
		read.BanShapes = shapes
	}
	l.cache.last.Store(read)
	return &read.BanShapes
}

// Changed returns the cluster time at which a ban was last added or removed.
func (l *List) Changed() int64 { return l.shapes().Changed }

// Regions returns the regions in whose form phone numbers have been banned.
func (l *List) Regions() (regions []string) {
	for _, s := range l.shapes().Shapes {
		regions = append(regions, s.Region)
	}
	return regions
}

// countShape updates the record of shapes for a ban whose expiry changes. 0 stands for no ban.
func (l *List) countShape(shape policy.Shape, before, after int64) error {
	now, shapes := l.tx.Now, slices.Clone(l.shapes().Shapes)
	// The region is ignored: a phone number may be banned in one region's form and lifted in another's.
	i := slices.IndexFunc(shapes, func(s record.BanShape) bool {
		return s.Name == shape.Name && s.Kind == shape.Kind && s.Bits == shape.Bits
	})
	if i < 0 {
		i = len(shapes)
		shapes = append(shapes, record.BanShape{Shape: shape})
	}
	if before == record.Forever {
		shapes[i].Permanent--
	}
	if after == record.Forever {
		shapes[i].Permanent++
	} else {
		shapes[i].Until = max(shapes[i].Until, after)
	}
	shapes = slices.DeleteFunc(shapes, func(s record.BanShape) bool { return s.Permanent <= 0 && s.Until <= now })
	if len(shapes) > maxShapes {
		return fmt.Errorf("bans already use %d different attributes, types and lengths of ranges; remove some", maxShapes)
	}
	expiry := now
	for _, s := range shapes {
		expiry = max(expiry, s.Until)
		if s.Permanent > 0 {
			expiry = record.Forever
		}
	}
	value := (&record.BanShapes{Changed: now, Shapes: shapes}).Append(l.tx.Scratch[:0])
	return l.tx.Store(state.Admin, l.tx.Key(record.BanSpace, nil), record.ShapesSubkey, value, expiry)
}
