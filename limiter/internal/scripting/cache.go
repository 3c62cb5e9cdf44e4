package scripting

import (
	"bytes"
	"slices"

	"limitd/fsm"
	"limitd/internal/store/data"
	"limitd/internal/store/script"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// The sources of scripts are replicated, each under its SHA-1, in one of two caches. EVAL
// has its own, so that generated scripts cannot evict those of SCRIPT LOAD. A cache lists
// its scripts, oldest first, under the empty key.
type scriptCache struct {
	subkey []byte
	most   int
}

var (
	loadedScripts    = scriptCache{record.LoadedScriptSubkey, 1000}
	evaluatedScripts = scriptCache{record.EvaluatedScriptSubkey, 500}
)

const shaLength = 40

// Loaded returns the SHA-1 of a script, and whether the applied state has it from SCRIPT LOAD.
func Loaded(t *fsm.Table, source []byte) (sha []byte, ok bool) {
	sha = []byte(script.SHA(source))
	_, _, ok = t.Get(t.Hash(record.SystemSpace, sha), record.SystemSpace, sha, loadedScripts.subkey, nil)
	return sha, ok
}

// hasScript reports whether either cache has a script.
func (r *Runner) hasScript(sha []byte) (found bool) {
	r.tx.Range(r.tx.Key(record.SystemSpace, sha), func(subkey []byte, _ txn.Value) {
		found = found || subkey[0] == loadedScripts.subkey[0] || subkey[0] == evaluatedScripts.subkey[0]
	})
	return found && len(sha) == shaLength
}

func (r *Runner) scriptSource(sha []byte) []byte {
	source, _, ok := r.tx.Get(r.tx.Key(record.SystemSpace, sha), loadedScripts.subkey)
	if !ok {
		source, _, _ = r.tx.Get(r.tx.Key(record.SystemSpace, sha), evaluatedScripts.subkey)
	}
	return source
}

func (r *Runner) scriptsExist(args [][]byte) call.Reply {
	reply := data.Array()
	for _, sha := range args {
		reply.Items = append(reply.Items, data.Bool(r.hasScript(bytes.ToLower(sha))))
	}
	return reply
}

func (r *Runner) cacheScript(cache scriptCache, sha, source []byte) error {
	k, list := r.tx.Key(record.SystemSpace, sha), r.tx.Key(record.SystemSpace, nil)
	if _, _, ok := r.tx.Get(k, cache.subkey); ok {
		return nil
	}
	if text := r.tx.RoomForData(len(source)); text != "" {
		return state.NoRoom(text)
	}
	evicted := 0
	if all, _, _ := r.tx.Get(list, cache.subkey); len(all) >= cache.most*shaLength {
		evicted = shaLength
		if err := r.tx.Remove(r.tx.Key(record.SystemSpace, all[:shaLength]), cache.subkey); err != nil {
			return err
		}
	}
	if err := r.tx.Store(state.Unbounded, k, cache.subkey, source, record.Forever); err != nil {
		return err
	}
	return r.tx.Splice(list, cache.subkey, evicted, 0, sha, record.Forever)
}

func (r *Runner) loadScript(source []byte) (call.Reply, error) {
	sha := []byte(script.SHA(source))
	if _, err := r.compiled(sha, source); err != nil {
		return data.Error(err.Error()), nil
	}
	return data.Bulk(sha), r.cacheScript(loadedScripts, sha, source)
}

func (r *Runner) flushScripts() error {
	list := r.tx.Key(record.SystemSpace, nil)
	for _, cache := range []scriptCache{loadedScripts, evaluatedScripts} {
		all, _, _ := r.tx.Get(list, cache.subkey)
		for sha := range slices.Chunk(slices.Clone(all), shaLength) {
			if err := r.tx.Remove(r.tx.Key(record.SystemSpace, sha), cache.subkey); err != nil {
				return err
			}
		}
		if err := r.tx.Remove(list, cache.subkey); err != nil {
			return err
		}
	}
	return nil
}
