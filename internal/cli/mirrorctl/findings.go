package mirrorctl

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"limitd/internal/cli/redisimport"
	"limitd/internal/proxy/mirror/board"
)

// What a healthy mirror may have of the differences that are not findings.
const (
	briefPercent  = 2
	slightPercent = 5
	fewKeys       = 2
)

const (
	importAgain = "import with --replace, and if the difference returns, look for an instance that bypasses the proxies"
	pruneThem   = "unless another application owns them, import with --replace --prune"
	useExact    = "import with --replace, and if the difference returns, cover them with --exact"
	keepLimitd  = "limitd has the better counts if Redis has lost them, and a switch without --exact keeps them"
	chooseStore = "a forced switch to limitd keeps its values"
)

// findings describes each lasting difference. While Redis answers, the advice depends on survey.trustsRedis.
var findings = []struct {
	redisimport.Difference
	text               string
	trusted, otherwise string
}{
	{redisimport.LimitdLacks, "are missing in limitd", importAgain, importAgain},
	{redisimport.Behind, "have a lower count or TTL in limitd", importAgain, importAgain},
	{redisimport.OrphanInRedis, "exist only in Redis, and have no TTL", importAgain, "delete those that should have expired, and import the others with --replace"},
	{redisimport.NoTTLInRedis, "have no TTL in Redis, but one in limitd", importAgain, chooseStore},
	{redisimport.RedisLacks, "are missing in Redis", pruneThem, keepLimitd},
	{redisimport.Ahead, "have a higher count or TTL in limitd", useExact, keepLimitd},
	{redisimport.OrphanInLimitd, "exist only in limitd, and have no TTL", pruneThem, "delete those that should have expired; a forced switch to limitd keeps the others"},
	{redisimport.NoTTLInLimitd, "have no TTL in limitd, but one in Redis", "", ""},
	{redisimport.Unlike, "have different values or TTLs", useExact, chooseStore},
}

// judge adds the objections that follow from a sample.
func (r *Report) judge(db int, s *redisimport.Sample) {
	share := func(keys []string) string {
		return fmt.Sprintf("database %d: %d of %d keys of %q", db, len(keys), s.Keys, s.Pattern)
	}
	var unimported []string
	for _, f := range findings {
		keys := s.Found[f.Difference]
		if len(keys) == 0 {
			continue
		}
		text := fmt.Sprintf("%s %s, such as %s", share(keys), f.text, examples(keys, s.Imported))
		advice := f.otherwise
		if advice == keepLimitd || advice == chooseStore {
			advice = redisimport.AdviseOnRedis(r.survey.Incomplete) + "; " + advice
		}
		switch {
		case r.survey.Limitd:
			r.object(Warning, "%s", text)
		case f.Difference == redisimport.NoTTLInLimitd:
			r.Notes = append(r.Notes, "In "+text+". The switch gives them that TTL.")
		case !s.Imported:
			unimported = append(unimported, keys...)
		case r.survey.trustsRedis():
			r.object(NeedsForce, "%s; %s", text, f.trusted)
		case f.Difference == redisimport.RedisLacks, f.Difference == redisimport.Ahead: // the switch brings those counts back
			r.object(Warning, "%s; %s", text, advice)
		default:
			r.object(NeedsForce, "%s; %s", text, advice)
		}
	}
	if len(unimported) > 0 {
		r.object(NeedsForce, "%s differ, and no import from this address covers them, such as %s; import those of the limiter, "+
			"and keep sessions and caches off its connection", share(unimported), examples(unimported, false))
	}
	if slight := s.Found[redisimport.SlightlyBehind]; len(slight) > max(fewKeys, slightPercent*s.Keys/100) {
		r.object(Warning, "%s have a slightly lower count in limitd; unless an import has just raced with their calls, look for an instance that bypasses the proxies", share(slight))
	}
	if brief := s.Found[redisimport.Brief]; len(brief) > max(fewKeys, briefPercent*s.Keys/100) {
		r.object(Warning, "%s differ, but expire within 2 minutes; if that lasts, look for an instance that bypasses the proxies", share(brief))
	}
}

var lastWord = regexp.MustCompile(`[[:alnum:]]*$`)

// examples names the first keys. Unless whole is set, it gives only what those with one prefix have in common.
func examples(keys []string, whole bool) string {
	const shown = 5
	if !whole {
		groups := map[string][]string{}
		for _, key := range keys {
			groups[board.Prefix(key)] = append(groups[board.Prefix(key)], key)
		}
		keys = nil
		for _, prefix := range slices.Sorted(maps.Keys(groups)) {
			keys = append(keys, max(prefix, sharedWords(groups[prefix]))+"*")
		}
	}
	list := fmt.Sprintf("%.100q", keys[:min(shown, len(keys))])
	return list[1 : len(list)-1]
}

// sharedWords returns the whole words with which several keys begin.
func sharedWords(keys []string) string {
	shared, last := slices.Min(keys), slices.Max(keys)
	if shared == last {
		return ""
	}
	for !strings.HasPrefix(last, shared) {
		shared = shared[:len(shared)-1]
	}
	return lastWord.ReplaceAllString(shared, "")
}
