package resp

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"

	"github.com/tidwall/redcon"

	"limitd/internal/service"
	"limitd/limiter"
)

// keySearchCommands are behind `limitd keys`.
func keySearchCommands() []*command {
	search := operation{
		name: "rl.keys", words: []string{"pattern"}, options: []string{"TTL none", "CURSOR cursor", "COUNT count"}, needs: MayRead | MayData,
		summary: "Returns a step of a search for keys, with their values and denials, as JSON. TTL none selects those that never expire.", run: searchKeys,
	}
	prefixes := operation{
		name: "rl.prefixes", words: []string{"prefix"}, options: []string{"CURSOR cursor"}, needs: MayRead | MayData,
		summary: "Returns a step of the sums of memory by prefix, as JSON.", run: sumPrefixes,
	}
	return []*command{search.command().addedIn("0.6.0"), prefixes.command().addedIn("0.6.0")}
}

func searchKeys(c *client, dst []byte, q *operands) ([]byte, error) {
	ttl, permanent := q.options["TTL"]
	if permanent && !strings.EqualFold(ttl, "none") {
		return nil, errors.New("TTL can only be none, which selects the keys that never expire")
	}
	search := limiter.KeySearch{
		NS: uint8(c.db.Load()), Text: []byte(q.words[0]), Permanent: permanent,
		Count: int(cmp.Or(q.number("COUNT"), service.MaxKeysPerStep)), Cursor: uint64(q.number("CURSOR")),
	}
	if q.err != nil {
		return nil, q.err
	}
	page, err := c.srv.svc.SearchKeys(c.user(), search)
	return appendAsJSON(dst, page, err)
}

func sumPrefixes(c *client, dst []byte, q *operands) ([]byte, error) {
	cursor := uint64(q.number("CURSOR"))
	if q.err != nil {
		return nil, q.err
	}
	page, err := c.srv.svc.Prefixes(c.user(), uint8(c.db.Load()), []byte(q.words[0]), cursor)
	return appendAsJSON(dst, page, err)
}

// appendAsJSON replies with v as one string, unless there is an error.
func appendAsJSON(dst []byte, v any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(v)
	return redcon.AppendBulk(dst, text), err
}
