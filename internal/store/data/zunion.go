package data

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// CountedKeys returns the keys of arguments that begin with their number, or nil if that is invalid.
func CountedKeys(args [][]byte) [][]byte {
	n, ok := ParseInt(args[0])
	if !ok || n < 0 || n >= int64(len(args)) {
		return nil
	}
	return args[1 : 1+n]
}

// zsource is an input of ZUNION: a sorted set, or a set whose members have the score 1.
type zsource struct {
	key    []byte
	len    int
	weight float64
}

type scored struct {
	member string
	score  float64
}

func zunion(db *DB, args [][]byte) Reply {
	failIf(integer(args[0]) < 1, "ERR at least 1 input key is needed for 'zunion' command")
	keys := CountedKeys(args)
	failIf(keys == nil, errSyntax)
	sources := make([]zsource, len(keys))
	var read combined
	for i, key := range keys {
		v := db.lookup(key)
		failIf(v.exists() && v.stored != ZSet && v.stored != Set, WrongType)
		read.add(v)
		sources[i] = zsource{key: key, len: v.len(), weight: 1}
	}
	aggregate, withScores := parseZunion(args[1+len(keys):], sources)

	// Redis adds the smallest sets first, which decides how sums are rounded.
	slices.SortStableFunc(sources, func(a, b zsource) int { return cmp.Compare(a.len, b.len) })
	var all []scored
	places := map[string]int{}
	for _, source := range sources {
		db.lookup(source.key).eachScore(func(member []byte, score float64) {
			score = zeroIfNaN(score * source.weight)
			if i, found := places[string(member)]; found {
				all[i].score = aggregate(all[i].score, score)
				return
			}
			name := string(member)
			places[name] = len(all)
			all = append(all, scored{name, score})
		})
	}
	db.Tx.AddWork(read.members)
	slices.SortFunc(all, func(a, b scored) int {
		if a.score != b.score {
			return cmp.Compare(a.score, b.score)
		}
		return strings.Compare(a.member, b.member)
	})
	reply := Array()
	for _, s := range all {
		reply.Items = append(reply.Items, Bulk(s.member))
		if withScores {
			reply.Type, reply.Items = ReplyPairs, append(reply.Items, double(s.score))
		}
	}
	return reply
}

// parseZunion reads the options, and stores the weights in sources.
func parseZunion(args [][]byte, sources []zsource) (aggregate func(a, b float64) float64, withScores bool) {
	aggregate = sumOfScores
	for len(args) > 0 {
		taken := 1
		switch {
		case Is(args[0], "weights") && len(args) > len(sources):
			for i := range sources {
				sources[i].weight = floatOr(args[1+i], "ERR weight value is not a float")
			}
			taken += len(sources)
		case Is(args[0], "aggregate") && len(args) > 1:
			aggregate = aggregates[strings.ToLower(string(args[1]))]
			failIf(aggregate == nil, errSyntax)
			taken++
		case Is(args[0], "withscores"):
			withScores = true
		default:
			fail(errSyntax)
		}
		args = args[taken:]
	}
	return aggregate, withScores
}

var aggregates = map[string]func(a, b float64) float64{"sum": sumOfScores, "min": math.Min, "max": math.Max}

func sumOfScores(a, b float64) float64 { return zeroIfNaN(a + b) }

// zeroIfNaN also turns -0 into 0, as for a stored score.
func zeroIfNaN(x float64) float64 {
	if math.IsNaN(x) || x == 0 {
		return 0
	}
	return x
}

// eachScore visits the members of a sorted set or a set.
func (v *value) eachScore(visit func(member []byte, score float64)) {
	v.each(0, v.len(), func(key, score []byte) {
		if v.typ == Set {
			visit(key, 1)
		} else {
			visit(key[1:], scoreOf(score))
		}
	})
}
