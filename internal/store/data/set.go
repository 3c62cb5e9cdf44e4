package data

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
)

// A set is a tree of its members, with empty values.

const (
	maxCombined = 2 * MaxLength // members that SINTER, SUNION, SDIFF or ZUNION reads
	maxIntSet   = 512           // Redis lists a set of up to this many integers in numeric order
)

func (v *value) has(member []byte) bool {
	_, found := v.get(member)
	return found
}

func (v *value) addMember(member []byte) {
	if !v.has(bounded(member, MaxMember, "a member")) {
		v.put(member, nil)
	}
}

// setMembers returns the members with a rank from from to before to.
func (v *value) setMembers(from, to int) []string {
	members := make([]string, 0, to-from)
	v.each(from, to, func(member, _ []byte) { members = append(members, string(member)) })
	return members
}

func bulks(as ReplyType, texts []string) Reply {
	reply := Reply{Type: as, Items: make([]Reply, len(texts))}
	for i, text := range texts {
		reply.Items[i] = Bulk(text)
	}
	return reply
}

// listed sorts a small set of integers by value.
func listed(members []string) []string {
	number := func(s string) (int64, bool) { return ParseInt([]byte(s)) }
	if len(members) > maxIntSet || slices.ContainsFunc(members, func(s string) bool { _, ok := number(s); return !ok }) {
		return members
	}
	slices.SortFunc(members, func(a, b string) int { return cmp.Compare(integer([]byte(a)), integer([]byte(b))) })
	return members
}

func sadd(db *DB, args [][]byte) Reply {
	v := db.open(args[0], Set)
	before := v.len()
	if v.exists() || len(args) == 2 {
		for _, member := range args[1:] {
			v.addMember(member)
		}
	} else {
		members := make([]string, len(args)-1)
		for i, member := range args[1:] {
			members[i] = string(bounded(member, MaxMember, "a member"))
		}
		slices.Sort(members)
		v.load(slices.Compact(members))
	}
	v.save()
	return Int(v.len() - before)
}

func sismember(db *DB, args [][]byte) Reply { return Bool(db.open(args[0], Set).has(args[1])) }

func smismember(db *DB, args [][]byte) Reply {
	v := db.open(args[0], Set)
	return each(args[1:], func(member []byte) Reply { return Bool(v.has(member)) })
}

func smembers(db *DB, args [][]byte) Reply {
	v := db.open(args[0], Set)
	return bulks(ReplySet, listed(v.setMembers(0, v.len())))
}

// sscan returns the whole set at once, as Redis does with a small one.
func sscan(db *DB, args [][]byte) Reply {
	_, problem := ParseCursor(args[1])
	failIf(problem != "", problem)
	v := db.open(args[0], Set)
	if !v.exists() {
		return Array(Bulk("0"), Array())
	}
	options, problem := ParseScan(args[2:])
	failIf(problem != "", problem)
	failIf(options.Type != nil, errSyntax)
	work := int(v.bytes) * len(options.Pattern) / 256
	failIf(work > MaxMatchWork, "ERR the pattern is too long for a set of this size")
	db.Tx.AddWork(work)
	members := slices.DeleteFunc(v.setMembers(0, v.len()), func(member string) bool { return !options.Matches([]byte(member)) })
	return Array(Bulk("0"), bulks(ReplyArray, listed(members)))
}

func smove(db *DB, args [][]byte) Reply {
	source, destination, member := args[0], args[1], args[2]
	if !db.open(source, Set).exists() {
		return Int(0)
	}
	db.open(destination, Set)
	v := db.open(source, Set)
	if found := v.has(member); !found || bytes.Equal(source, destination) {
		return Bool(found)
	}
	v.remove(member)
	v.save()
	sadd(db, args[1:])
	return Int(1)
}

// sample returns up to n different members, chosen at random.
func (v *value) sample(n int64) []string {
	if n >= int64(v.len()) {
		return listed(v.setMembers(0, v.len()))
	}
	members, taken := make([]string, 0, n), map[int]bool{}
	for last := v.len() - int(n); last < v.len(); last++ { // Floyd's algorithm
		rank := rand.IntN(last + 1)
		if taken[rank] {
			rank = last
		}
		taken[rank] = true
		members = append(members, v.setMembers(rank, rank+1)...)
	}
	v.db.Tx.AddWork(len(members))
	return members
}

// oneOf is the reply of SPOP or SRANDMEMBER without a count.
func oneOf(members []string) Reply {
	if len(members) == 0 {
		return Reply{}
	}
	return Bulk(members[0])
}

func spop(db *DB, args [][]byte) Reply {
	failIf(len(args) > 2, errSyntax)
	n := int64(1)
	if len(args) == 2 {
		n = count(args[1])
	}
	v := db.open(args[0], Set)
	members := v.sample(n)
	for _, member := range members {
		v.remove([]byte(member))
	}
	v.save()
	if len(args) == 1 {
		return oneOf(members)
	}
	return bulks(ReplySet, members)
}

func srandmember(db *DB, args [][]byte) Reply {
	failIf(len(args) > 2, errSyntax)
	if len(args) == 1 {
		return oneOf(db.open(args[0], Set).sample(1))
	}
	n := integer(args[1])
	v := db.open(args[0], Set)
	if n >= 0 || !v.exists() {
		return bulks(ReplyArray, v.sample(max(0, n)))
	}
	failIf(n < -MaxLength, fmt.Sprintf("ERR value is out of range, must be at least -%d", MaxLength))
	return each(make([][]byte, -n), func([]byte) Reply { return oneOf(v.sample(1)) })
}

// setOperation says whether a member is in the result, given how many of the sets have it.
type setOperation func(inFirst bool, in, sets int) bool

func intersection(_ bool, in, sets int) bool  { return in == sets }
func union(bool, int, int) bool               { return true }
func difference(inFirst bool, in, _ int) bool { return inFirst && in == 1 }

// combined bounds the sets that one command reads.
type combined struct {
	members int
	bytes   int64
}

func (c *combined) add(v *value) {
	c.members += v.len()
	c.bytes += v.bytes
	if c.members > maxCombined || c.bytes > 2*MaxBytes {
		fail(fmt.Sprintf("ERR the sets of one command have at most %d members and %d bytes together", maxCombined, 2*MaxBytes))
	}
}

func (keeps setOperation) apply(db *DB, keys [][]byte) []string {
	type presence struct {
		inFirst bool
		in      int
	}
	found, read := map[string]presence{}, combined{}
	for i, key := range keys {
		v := db.open(key, Set)
		read.add(v)
		for _, member := range v.setMembers(0, v.len()) {
			p := found[member]
			found[member] = presence{p.inFirst || i == 0, p.in + 1}
		}
	}
	db.Tx.AddWork(read.members)
	maps.DeleteFunc(found, func(_ string, p presence) bool { return !keeps(p.inFirst, p.in, len(keys)) })
	return slices.Sorted(maps.Keys(found))
}

func combine(op setOperation) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply { return bulks(ReplySet, listed(op.apply(db, args))) }
}

func combineAndStore(op setOperation) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		members := op.apply(db, args[1:])
		db.lookup(args[0]).delete()
		v := db.open(args[0], Set)
		v.load(members)
		v.save()
		return Int(len(members))
	}
}
