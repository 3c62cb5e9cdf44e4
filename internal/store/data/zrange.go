package data

import "bytes"

// openScores returns the ranks of the members from one score bound to another.
func (db *DB) openScores(key, lowest, highest []byte) (v *value, from, to int) {
	bound := func(arg []byte, upper bool) uint64 {
		arg, exclusive := bytes.CutPrefix(arg, []byte("("))
		if len(arg) == 0 {
			arg = zero
		}
		score := sortable(floatOr(bytes.TrimLeft(arg, " "), "ERR min or max is not a float"))
		if exclusive != upper {
			score++
		}
		return score
	}
	low, high := bound(lowest, false), bound(highest, true)
	v = db.open(key, ZSet)
	from = v.rank(low, nil)
	return v, from, max(from, v.rank(high, nil))
}

func (v *value) members(from, to int, start end, withScores bool) Reply {
	as, width := ReplyArray, 1
	if withScores && from < to {
		as, width = ReplyPairs, 2
	}
	items := make([]Reply, width*(to-from))
	at, step := 0, width
	if start == back {
		at, step = len(items)-width, -width
	}
	v.each(v.len()+from, v.len()+to, func(key, _ []byte) {
		items[at] = Bulk(key[9:])
		if withScores {
			items[at+1] = double(scoreOf(key[1:]))
		}
		at += step
	})
	return Reply{Type: as, Items: items}
}

func (v *value) removeRanks(from, to int) Reply {
	if n := v.len(); to-from == n {
		v.cut(0, 2*n)
	} else {
		var members [][]byte
		v.each(n+from, n+to, func(key, _ []byte) { members = append(members, memberKey(key[9:])) })
		v.cut(n+from, n+to)
		v.removeAll(members)
		v.db.Tx.AddWork(4 * len(members))
	}
	v.save()
	return Int(to - from)
}

func zrange(first end, scored bool) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		start, byScore, withScores, general := first, scored, false, db.cmd.Name == "zrange"
		offset, limit := int64(0), int64(-1)
		for i := 3; i < len(args); i++ {
			switch arg := args[i]; {
			case Is(arg, "withscores"):
				withScores = true
			case Is(arg, "limit") && i+2 < len(args):
				offset, limit, i = integer(args[i+1]), integer(args[i+2]), i+2
			case general && Is(arg, "rev") && start == front:
				start = back
			case general && Is(arg, "byscore") && !byScore:
				byScore = true
			case general && Is(arg, "bylex"):
				fail("ERR BYLEX is not supported by limitd")
			default:
				fail(errSyntax)
			}
		}
		if !byScore {
			failIf(limit != -1, "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
			v, from, to := db.openSpan(args, ZSet)
			if start == back {
				from, to = v.len()-to, v.len()-from
			}
			return v.members(from, to, start, withScores)
		}
		lowest, highest := args[1], args[2]
		if start == back {
			lowest, highest = highest, lowest
		}
		v, from, to := db.openScores(args[0], lowest, highest)
		// As unsigned numbers, a negative offset skips everything and a negative limit takes it.
		skip := int(min(uint64(offset), uint64(to-from)))
		n := int(min(uint64(limit), uint64(to-from-skip)))
		if from += skip; start == back {
			from = to - skip - n
		}
		return v.members(from, from+n, start, withScores)
	}
}

func zcount(db *DB, args [][]byte) Reply {
	_, from, to := db.openScores(args[0], args[1], args[2])
	return Int(to - from)
}

func zremrangebyscore(db *DB, args [][]byte) Reply {
	v, from, to := db.openScores(args[0], args[1], args[2])
	return v.removeRanks(from, to)
}

func zremrangebyrank(db *DB, args [][]byte) Reply {
	v, from, to := db.openSpan(args, ZSet)
	return v.removeRanks(from, to)
}

func zpop(at end) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		failIf(len(args) > 2, errSyntax)
		n := int64(1)
		if len(args) == 2 {
			n = count(args[1])
		}
		v := db.open(args[0], ZSet)
		from, to := at.take(n, v.len())
		reply := v.members(from, to, at, true)
		if v.removeRanks(from, to); len(args) == 1 {
			reply.Type = ReplyArray
		}
		return reply
	}
}
