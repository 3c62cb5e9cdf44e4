package backup

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"limitd/internal/backup/s3"
	"limitd/snapshot"
)

const (
	suffix     = ".snapshot"
	timeLayout = "20060102T150405Z"
)

// Entry is a backup in a bucket, as its name describes it. FORMAT.md has the fields.
type Entry struct {
	s3.Object
	Taken                   time.Time
	Cluster, Source         string
	Generation, Term, Index uint64

	whole bool // the object has the size that its name states
}

// TimeOf returns the date of the last change that a backup has.
func TimeOf(h snapshot.Header) time.Time { return time.Unix(0, h.T+h.Offset).UTC() }

// newName never repeats a name, so that a failed upload cannot replace a good backup.
func newName(info snapshot.Info, source string, term uint64) string {
	h := info.Header
	return fmt.Sprintf("v1-%s-%x-g%d-t%d-i%d-from-%s-%d-%s%s",
		TimeOf(h).Format(timeLayout), h.ClusterID, h.Generation, term, h.Last, cmp.Or(source, "none"), info.Bytes, rand.Text()[:8], suffix)
}

var nameSyntax = regexp.MustCompile(`^v1-(\w{16})-([0-9a-f]{32})-g(\d{1,18})-t(\d{1,18})-i(\d{1,18})-from-(?:none|([0-9a-f]{32}))-(\d+)-\w{8}\.snapshot$`)

// entries returns the objects that have the name of a backup, each cluster's from the oldest to the newest.
func entries(objects []s3.Object) (all []Entry) {
	for _, o := range objects {
		m := nameSyntax.FindStringSubmatch(o.Name)
		if m == nil {
			continue
		}
		taken, err := time.Parse(timeLayout, m[1])
		if err != nil {
			continue
		}
		e := Entry{Object: o, Taken: taken, Cluster: m[2], Source: m[6], whole: m[7] == fmt.Sprint(o.Size)}
		e.Generation, _ = strconv.ParseUint(m[3], 10, 64)
		e.Term, _ = strconv.ParseUint(m[4], 10, 64)
		e.Index, _ = strconv.ParseUint(m[5], 10, 64)
		all = append(all, e)
	}
	slices.SortFunc(all, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index), a.Uploaded.Compare(b.Uploaded))
	})
	return all
}

// heads returns the newest backup of each cluster that has no successor. A cluster that was restored
// from another succeeds it, unless the other has gone on beside it, as in a rehearsal.
func heads(all []Entry) []Entry {
	newest, source := map[string]Entry{}, map[string]string{}
	began := map[string]time.Time{}
	for _, e := range all {
		began[e.Cluster] = cmp.Or(began[e.Cluster], e.Taken)
		source[e.Cluster] = cmp.Or(source[e.Cluster], e.Source) // a new member may not know it yet
		if e.whole {
			newest[e.Cluster] = e
		}
	}
	left := maps.Clone(newest)
	for id := range newest {
		ancestor := source[id]
		for range source { // the bound matters only if names form a cycle
			if !newest[ancestor].Taken.After(began[id]) {
				delete(left, ancestor)
			}
			ancestor = source[ancestor]
		}
	}
	return slices.SortedFunc(maps.Values(left), func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
}

// expired returns the backups that can go once the one with that name is safe. These are earlier ones of the same
// cluster: those older than keep, and beyond a day all but each day's first. Ages are by the bucket's clock.
func expired(all []Entry, safe string, keep time.Duration) (names []string) {
	last := slices.IndexFunc(all, func(e Entry) bool { return e.Name == safe && e.whole })
	keptDays := map[string]bool{}
	for _, e := range all[:max(last, 0)] {
		age, day := all[last].Uploaded.Sub(e.Uploaded), e.Uploaded.UTC().Format(time.DateOnly)
		switch {
		case e.Cluster != all[last].Cluster:
		case !e.whole, age > keep, age > 24*time.Hour && keptDays[day]:
			names = append(names, e.Name)
		default:
			keptDays[day] = true
		}
	}
	return names
}

// foreignUpload returns a backup of another cluster that is no older than the one before the named one. Older
// ones prove nothing, because a restored cluster keeps the prefix of its source.
func foreignUpload(all []Entry, name string) (foreign Entry) {
	previous := before(all, name)
	for _, e := range all {
		if previous.Name != "" && e.Cluster != previous.Cluster && !e.Uploaded.Before(previous.Uploaded) {
			foreign = e
		}
	}
	return foreign
}

// newestOf returns a cluster's newest whole backup, or one without a name.
func newestOf(all []Entry, clusterID string) (newest Entry) {
	for _, e := range all {
		if e.whole && e.Cluster == clusterID {
			newest = e
		}
	}
	return newest
}

// before returns the whole backup of the same cluster that precedes the named one, or one without a name.
func before(all []Entry, name string) Entry {
	i := slices.IndexFunc(all, func(e Entry) bool { return e.Name == name })
	if i < 0 {
		return Entry{}
	}
	return newestOf(all[:i], all[i].Cluster)
}
