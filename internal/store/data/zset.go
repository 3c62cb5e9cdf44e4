package data

import (
	"encoding/binary"
	"math"
	"slices"
)

// A sorted set has two entries for each member: "m" + member with its score, and after all
// of those "s" + score + member. Scores are encoded so that their bytes sort as they do.

func sortable(score float64) uint64 {
	if score < 0 {
		return ^math.Float64bits(score)
	}
	return math.Float64bits(score) | 1<<63
}

func scoreOf(b []byte) float64 {
	bits := binary.BigEndian.Uint64(b)
	if bits>>63 == 0 {
		return math.Float64frombits(^bits)
	}
	return math.Float64frombits(bits &^ (1 << 63))
}

func memberKey(member []byte) []byte { return append(append(make([]byte, 0, 64), 'm'), member...) }

func scoreKey(score uint64, member []byte) []byte {
	return append(binary.BigEndian.AppendUint64(append(make([]byte, 0, 64), 's'), score), member...)
}

func (v *value) score(member []byte) (float64, bool) {
	if b, found := v.get(memberKey(member)); found {
		return scoreOf(b), true
	}
	return 0, false
}

// rank is the number of members before a score and member.
func (v *value) rank(score uint64, member []byte) int {
	return v.smaller(scoreKey(score, member)) - v.len()
}

func zadd(db *DB, args [][]byte) Reply {
	var nx, xx, gt, lt, ch bool
	pairs, incr := args[1:], db.cmd.Name == "zincrby"
	for len(pairs) > 0 && setFlag(pairs[0], flag{"nx", &nx}, flag{"xx", &xx}, flag{"gt", &gt}, flag{"lt", &lt}, flag{"ch", &ch}, flag{"incr", &incr}) {
		pairs = pairs[1:]
	}
	failIf(len(pairs) == 0 || len(pairs)%2 != 0, errSyntax)
	failIf(nx && xx, "ERR XX and NX options at the same time are not compatible")
	failIf(nx && (gt || lt) || gt && lt, "ERR GT, LT, and/or NX options at the same time are not compatible")
	failIf(incr && len(pairs) > 2, "ERR INCR option supports a single increment-element pair")
	scores := make([]float64, 0, 8)
	for pair := range slices.Chunk(pairs, 2) {
		scores = append(scores, floatOr(pair[0], errFloat))
	}
	v, counted, last := db.open(args[0], ZSet), 0, Reply{}
	for i, score := range scores {
		member := bounded(pairs[2*i+1], MaxMember, "a member")
		old, found := v.score(member)
		if nx && found || xx && !found {
			continue
		}
		if incr && found {
			score += old
			failIf(math.IsNaN(score), "ERR resulting score is not a number (NaN)")
		}
		if found && (gt && score <= old || lt && score >= old) {
			continue
		}
		if incr {
			last = double(score)
		}
		if found && score == old {
			continue
		}
		if !found || v.remove(scoreKey(sortable(old), member)) && ch {
			counted++
		}
		key := scoreKey(sortable(score), member)
		v.put(key, nil)
		v.put(memberKey(member), key[1:9])
	}
	if v.save(); incr {
		return last
	}
	return Int(counted)
}

func zrem(db *DB, args [][]byte) Reply {
	v := db.open(args[0], ZSet)
	before := v.len()
	for _, member := range args[1:] {
		if score, found := v.score(member); found {
			v.remove(scoreKey(sortable(score), member))
			v.remove(memberKey(member))
		}
	}
	v.save()
	return Int(before - v.len())
}

func zmscore(db *DB, args [][]byte) Reply {
	v := db.open(args[0], ZSet)
	return each(args[1:], func(member []byte) Reply {
		if score, found := v.score(member); found {
			return double(score)
		}
		return Reply{}
	})
}

func zscore(db *DB, args [][]byte) Reply { return zmscore(db, args).Items[0] }

func zrank(from end) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		v := db.open(args[0], ZSet)
		score, found := v.score(args[1])
		switch rank := v.rank(sortable(score), args[1]); {
		case !found:
			return Reply{}
		case from == back:
			return Int(v.len() - 1 - rank)
		default:
			return Int(rank)
		}
	}
}
