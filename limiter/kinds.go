package limiter

import (
	"limitd/internal/data"
	"limitd/internal/txn"
)

// typeNames are the replies of TYPE.
var typeNames = [...]string{data.None: "none", data.Limit: "limit", data.String: "string", data.Hash: "hash", data.ZSet: "zset", data.List: "list"}

// typeOf returns the type of the key that has a record. All but data belong to limits.
func typeOf(ident []byte, v txn.Value) data.Type {
	if ident[0] == data.Kind && len(v.Head) > 0 {
		return data.Type(v.Head[0])
	}
	return data.Limit
}

// TypeName is the reply of TYPE for the N of a [Type] call.
func TypeName(n int64) string {
	if n < 0 || n >= int64(len(typeNames)) {
		return "unknown"
	}
	return typeNames[n]
}
