package data

import (
	"slices"

	"limitd/fsm"
)

// Commands is the command table. Syntax has the arguments after the first key.
// The commands that [streakGrowth] lists must check their arguments before their first change.
var Commands = slices.Concat(
	group("string", []row{
		{"get", 2, Reads, get, "", "Returns a string."},
		{"mget", -2, Reads, mget, "[key ...]", "Returns several strings."},
		{"strlen", 2, Reads, strlen, "", "Returns the length of a string."},
		{"set", -3, Grows, set, "value [NX|XX] [GET] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL]", "Sets a string."},
		{"setex", 4, Grows, setex(inSeconds), "seconds value", "Sets a string and its TTL."},
		{"psetex", 4, Grows, setex(inMillis), "milliseconds value", "Sets a string and its TTL."},
		{"setnx", 3, Grows, setnx, "value", "Sets a string if the key is absent."},
		{"mset", -3, Grows, mset, "value [key value ...]", "Sets several strings."},
		{"getset", 3, Grows, getset, "value", "Sets a string and returns the old one."},
		{"getdel", 2, Shrinks, getdel, "", "Deletes a string and returns it."},
		{"getex", -2, Shrinks, getex, "[EX s|PX ms|EXAT s|PXAT ms|PERSIST]", "Returns a string and changes its TTL."},
		{"incr", 2, Grows, incr(1), "", "Adds 1 to a counter."},
		{"incrby", 3, Grows, incr(1), "increment", "Adds to a counter."},
		{"decr", 2, Grows, incr(-1), "", "Subtracts 1 from a counter."},
		{"decrby", 3, Grows, incr(-1), "decrement", "Subtracts from a counter."},
		{"incrbyfloat", 3, Grows, incrbyfloat, "increment", "Adds a fraction to a counter."},
		{"increx", -2, Grows, increx, "[BYINT n|BYFLOAT x] [LBOUND n] [UBOUND n] [SATURATE] [EX s|PX ms|EXAT s|PXAT ms|PERSIST] [ENX]", "Adds to a counter within bounds, and sets its TTL."},
	}),
	group("generic", []row{
		{"expire", -3, Shrinks, expire(inSeconds), "seconds [NX|XX|GT|LT]", "Sets a TTL."},
		{"pexpire", -3, Shrinks, expire(inMillis), "milliseconds [NX|XX|GT|LT]", "Sets a TTL."},
		{"expireat", -3, Shrinks, expire(atSeconds), "unix-seconds [NX|XX|GT|LT]", "Sets the time of expiry."},
		{"pexpireat", -3, Shrinks, expire(atMillis), "unix-milliseconds [NX|XX|GT|LT]", "Sets the time of expiry."},
		{"expiretime", 2, Reads, expireTime(atSeconds), "", "Returns the time of expiry in seconds."},
		{"pexpiretime", 2, Reads, expireTime(atMillis), "", "Returns the time of expiry in milliseconds."},
		{"persist", 2, Shrinks, persist, "", "Removes a TTL."},
	}),
	group("hash", []row{
		{"hset", -4, Grows, hset, "field value [field value ...]", "Sets fields and returns how many are new."},
		{"hmset", -4, Grows, hmset, "field value [field value ...]", "Sets fields."},
		{"hsetnx", 4, Grows, hsetnx, "field value", "Sets a field if it is absent."},
		{"hget", 3, Reads, hget, "field", "Returns a field."},
		{"hmget", -3, Reads, hmget, "field [field ...]", "Returns several fields."},
		{"hexists", 3, Reads, hexists, "field", "Reports whether a field exists."},
		{"hlen", 2, Reads, length(Hash), "", "Counts the fields."},
		{"hgetall", 2, Reads, hgetall(ReplyMap, 0, 1), "", "Returns all fields and values."},
		{"hkeys", 2, Reads, hgetall(ReplyArray, 0), "", "Returns all fields."},
		{"hvals", 2, Reads, hgetall(ReplyArray, 1), "", "Returns all values."},
		{"hdel", -3, Shrinks, removeEntries(Hash), "field [field ...]", "Deletes fields."},
		{"hincrby", 4, Grows, hincrby, "field increment", "Adds to a field."},
		{"hincrbyfloat", 4, Grows, hincrbyfloat, "field increment", "Adds a fraction to a field."},
	}),
	group("sorted-set", []row{
		{"zadd", -4, Grows, zadd, "[NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]", "Adds members or changes their scores."},
		{"zincrby", 4, Grows, zadd, "increment member", "Adds to a score."},
		{"zcard", 2, Reads, length(ZSet), "", "Counts the members."},
		{"zcount", 4, Reads, zcount, "min max", "Counts the members between two scores."},
		{"zscore", 3, Reads, zscore, "member", "Returns a score."},
		{"zmscore", -3, Reads, zmscore, "member [member ...]", "Returns several scores."},
		{"zrank", 3, Reads, zrank(front), "member", "Returns a rank, from the lowest score."},
		{"zrevrank", 3, Reads, zrank(back), "member", "Returns a rank, from the highest score."},
		{"zrange", -4, Reads, zrange(front, false), "start stop [BYSCORE] [REV] [LIMIT offset count] [WITHSCORES]", "Returns members by rank or score."},
		{"zrevrange", -4, Reads, zrange(back, false), "start stop [WITHSCORES]", "Returns members by rank, highest first."},
		{"zrangebyscore", -4, Reads, zrange(front, true), "min max [WITHSCORES] [LIMIT offset count]", "Returns members by score."},
		{"zrevrangebyscore", -4, Reads, zrange(back, true), "max min [WITHSCORES] [LIMIT offset count]", "Returns members by score, highest first."},
		{"zrem", -3, Shrinks, zrem, "member [member ...]", "Removes members."},
		{"zremrangebyscore", 4, Shrinks, zremrangebyscore, "min max", "Removes members by score."},
		{"zremrangebyrank", 4, Shrinks, zremrangebyrank, "start stop", "Removes members by rank."},
		{"zpopmin", -2, Shrinks, zpop(front), "[count]", "Removes and returns the lowest members."},
		{"zpopmax", -2, Shrinks, zpop(back), "[count]", "Removes and returns the highest members."},
	}),
	group("list", []row{
		{"lpush", -3, Grows, push(front, true), "element [element ...]", "Prepends elements."},
		{"rpush", -3, Grows, push(back, true), "element [element ...]", "Appends elements."},
		{"lpushx", -3, Grows, push(front, false), "element [element ...]", "Prepends to a list that exists."},
		{"rpushx", -3, Grows, push(back, false), "element [element ...]", "Appends to a list that exists."},
		{"lpop", -2, Shrinks, pop(front), "[count]", "Removes and returns the first elements."},
		{"rpop", -2, Shrinks, pop(back), "[count]", "Removes and returns the last elements."},
		{"llen", 2, Reads, length(List), "", "Counts the elements."},
		{"lindex", 3, Reads, lindex, "index", "Returns an element."},
		{"lrange", 4, Reads, lrange, "start stop", "Returns elements by index."},
		{"lset", 4, Grows, lset, "index element", "Replaces an element."},
		{"ltrim", 4, Shrinks, ltrim, "start stop", "Keeps only a range of elements."},
		{"lrem", 4, Shrinks, lrem, "count element", "Removes equal elements."},
	}),
	since(fsm.VersionSets, group("generic", []row{
		{"rename", 3, Grows, rename(true), "newkey", "Renames a key, replacing the destination."},
		{"renamenx", 3, Grows, rename(false), "newkey", "Renames a key if the destination is absent."},
		{"copy", -3, Grows, copyKey, "destination [DB db] [REPLACE]", "Copies a value and its TTL."},
	})),
	since(fsm.VersionSets, group("hash", []row{{"hstrlen", 3, Reads, hstrlen, "field", "Returns the length of a field."}})),
	since(fsm.VersionSets, group("set", []row{
		{"sadd", -3, Grows, sadd, "member [member ...]", "Adds members."},
		{"srem", -3, Shrinks, removeEntries(Set), "member [member ...]", "Removes members."},
		{"scard", 2, Reads, length(Set), "", "Counts the members."},
		{"sismember", 3, Reads, sismember, "member", "Reports whether a member exists."},
		{"smismember", -3, Reads, smismember, "member [member ...]", "Reports which members exist."},
		{"smembers", 2, Reads, smembers, "", "Returns all members."},
		{"sscan", -3, Reads, sscan, "cursor [MATCH pattern] [COUNT count]", "Returns all matching members in one step."},
		{"srandmember", -2, Reads, srandmember, "[count]", "Returns random members."},
		{"spop", -2, Shrinks, spop, "[count]", "Removes and returns random members."},
		{"smove", 4, Grows, smove, "destination member", "Moves a member to another set."},
		{"sinter", -2, Reads, combine(intersection), "[key ...]", "Returns the members that all sets have."},
		{"sunion", -2, Reads, combine(union), "[key ...]", "Returns the members that any set has."},
		{"sdiff", -2, Reads, combine(difference), "[key ...]", "Returns the members that only the first set has."},
		{"sinterstore", -3, Grows, combineAndStore(intersection), "key [key ...]", "Stores the result of SINTER."},
		{"sunionstore", -3, Grows, combineAndStore(union), "key [key ...]", "Stores the result of SUNION."},
		{"sdiffstore", -3, Grows, combineAndStore(difference), "key [key ...]", "Stores the result of SDIFF."},
	})),
	since(fsm.VersionBulk, group("sorted-set", []row{
		{"zunion", -3, Reads, zunion, "[key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]", "Returns the members that any sorted set has."},
	})),
)

// DropPages deletes a key if it is a collection with pages, which deleting its records would
// leave behind. It replies with the number of keys deleted.
var DropPages = &Command{Arity: 2, Access: Shrinks, run: func(db *DB, args [][]byte) Reply {
	v := db.lookup(args[0])
	if v.height == 0 {
		return Int(0)
	}
	v.delete()
	return Int(1)
}}

type row struct {
	name            string
	arity           int
	access          Access
	run             func(*DB, [][]byte) Reply
	syntax, summary string
}

func group(name string, rows []row) (all []*Command) {
	steps := map[string]int{"mget": 1, "mset": 2, "sinter": 1, "sunion": 1, "sdiff": 1, "sinterstore": 1, "sunionstore": 1, "sdiffstore": 1}
	keys := map[string]int{"rename": 2, "renamenx": 2, "copy": 2, "smove": 2}
	for _, r := range rows {
		all = append(all, &Command{r.name, r.syntax, r.summary, name, r.arity, r.access, max(1, keys[r.name]), steps[r.name], r.name == "zunion", fsm.VersionTxn, r.run})
	}
	return all
}

func since(level uint8, all []*Command) []*Command {
	for _, cmd := range all {
		cmd.Since = level
	}
	return all
}
