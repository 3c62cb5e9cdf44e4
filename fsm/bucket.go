package fsm

import (
	"math"
	"slices"
)

// bucket holds the blocks of a tag that has outgrown maxRun slots, which in practice
// is a key with many records. The shard's index keeps a single slot for the tag, so
// neither the key nor its neighbours have to probe through the records.
//
// The members are not in hash order. If they were, removing them in the order in
// which they are listed would pile up the rest at one end of a shrinking index.
type bucket struct {
	members []slot // tag of the identity, block
	byIdent index  // tag of the identity, position in members + 1
}

const (
	maxRun    = 8              // most slots with one tag in a shard's index
	bucketRef = math.MaxUint32 // the ref of a slot that stands for a bucket
)

func (k *bucket) add(m slot) {
	k.members = append(k.members, m)
	k.byIdent.insert(m.tag, uint32(len(k.members)))
}

// remove drops the member at position i and moves the last one into its place.
func (k *bucket) remove(i int) {
	x, last := &k.byIdent, len(k.members)-1
	x.remove(x.slotOf(k.members[i].tag, uint32(i+1)))
	if i != last {
		k.members[i] = k.members[last]
		x.slots[x.slotOf(k.members[i].tag, uint32(last+1))].ref = uint32(i + 1)
	}
	k.members = k.members[:last]
	if x.homes > firstHomes && x.n < x.homes/4 {
		x.resize(max(firstHomes, 2*x.n))
		k.members = slices.Clone(k.members)
	}
}

func (k *bucket) bytes() int64 { return int64(cap(k.members)+len(k.byIdent.slots)) * slotSize }

func (s *shard) identTag(ident []byte) uint32 { return tagOf(s.table.Hash(0, ident)) }

// position returns where a record is in k.members, or -1.
func (s *shard) position(k *bucket, n name) int {
	for _, x := range k.byIdent.run(s.identTag(n.ident)) {
		if i := int(x.ref - 1); s.at(k.members[i].ref).isRecord(n) {
			return i
		}
	}
	return -1
}

// findInBucket is find for a tag that has a bucket.
func (s *shard) findInBucket(n name) (block, *slot) {
	k := s.buckets[n.tag]
	i := s.position(k, n)
	if i < 0 {
		return nil, nil
	}
	return s.at(k.members[i].ref), &k.members[i]
}

// expand returns the slots of the blocks that run, which has a single tag, stands for.
func (s *shard) expand(run []slot) []slot {
	if len(run) == 1 && run[0].ref == bucketRef {
		return s.buckets[run[0].tag].members
	}
	return run
}

// link makes the new block r findable under n.
func (s *shard) link(n name, r uint32) {
	run := s.run(n.tag)
	if len(run) == maxRun {
		s.makeBucket(n.tag)
	} else if len(run) == 0 || run[0].ref != bucketRef {
		s.insert(n.tag, r)
		return
	}
	k := s.buckets[n.tag]
	s.bucketBytes -= k.bytes()
	k.add(slot{s.identTag(n.ident), r})
	s.bucketBytes += k.bytes()
}

// makeBucket moves the maxRun slots of a tag into a new bucket.
func (s *shard) makeBucket(tag uint32) {
	k := new(bucket)
	for range maxRun {
		i := s.seek(tag)
		r := s.slots[i].ref
		k.add(slot{s.identTag(s.at(r).ident()), r})
		s.index.remove(i)
	}
	s.insert(tag, bucketRef)
	if s.buckets == nil {
		s.buckets = map[uint32]*bucket{}
	}
	s.buckets[tag] = k
	s.bucketBytes += k.bytes()
}

// unlink undoes link. A bucket is dropped with its last member.
func (s *shard) unlink(n name, r uint32) {
	if k := s.buckets[n.tag]; k != nil {
		s.bucketBytes -= k.bytes()
		if k.remove(s.position(k, n)); len(k.members) > 0 {
			s.bucketBytes += k.bytes()
			return
		}
		delete(s.buckets, n.tag)
		r = bucketRef
	}
	s.index.remove(s.slotOf(n.tag, r))
}
