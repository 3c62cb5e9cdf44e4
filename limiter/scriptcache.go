package limiter

import (
	"bytes"
	"slices"

	"limitd/internal/data"
	"limitd/internal/script"
	"limitd/internal/txn"
)

// The sources of scripts are replicated, each under its SHA-1, in one of two caches. EVAL
// has its own, so that generated scripts cannot evict those of SCRIPT LOAD. A cache lists
// its scripts, oldest first, under the empty key.
type scriptCache struct {
	ident []byte
	most  int
}

var (
	loadedScripts    = scriptCache{[]byte{247}, 1000}
	evaluatedScripts = scriptCache{[]byte{248}, 500}
)

const shaLength = 40

// hasScript reports whether either cache has a script.
func (r *round) hasScript(sha []byte) (found bool) {
	r.tx.Range(r.tx.Key(systemSpace, sha), func(ident []byte, _ txn.Value) {
		found = found || ident[0] == loadedScripts.ident[0] || ident[0] == evaluatedScripts.ident[0]
	})
	return found && len(sha) == shaLength
}

func (r *round) scriptSource(sha []byte) []byte {
	source, _, ok := r.tx.Get(r.tx.Key(systemSpace, sha), loadedScripts.ident)
	if !ok {
		source, _, _ = r.tx.Get(r.tx.Key(systemSpace, sha), evaluatedScripts.ident)
	}
	return source
}

func (r *round) cacheScript(c *Call, cache scriptCache, sha, source []byte) {
	k, list := r.tx.Key(systemSpace, sha), r.tx.Key(systemSpace, nil)
	if _, _, ok := r.tx.Get(k, cache.ident); ok {
		return
	}
	if text := (*dataHost)(r).Room(len(source)); text != "" {
		c.fail(OOM, text)
	}
	evicted := 0
	if all, _, _ := r.tx.Get(list, cache.ident); len(all) >= cache.most*shaLength {
		evicted = shaLength
		r.remove(c, r.tx.Key(systemSpace, all[:shaLength]), cache.ident)
	}
	if r.put(c, k, cache.ident, source, forever); c.Status == OK {
		c.Status = statusOf(r.tx.Splice(list, cache.ident, evicted, 0, sha, forever))
	}
}

func (r *round) loadScript(c *Call, args [][]byte) Reply {
	sha := []byte(script.SHA(args[0]))
	if _, err := r.compiled(sha, args[0]); err != nil {
		return data.Error(err.Error())
	}
	r.cacheScript(c, loadedScripts, sha, args[0])
	return data.Bulk(sha)
}

func (r *round) scriptsExist(_ *Call, args [][]byte) Reply {
	reply := data.Array()
	for _, sha := range args {
		reply.Items = append(reply.Items, data.Bool(r.hasScript(bytes.ToLower(sha))))
	}
	return reply
}

func (r *round) flushScripts(c *Call, _ [][]byte) Reply {
	list := r.tx.Key(systemSpace, nil)
	for _, cache := range []scriptCache{loadedScripts, evaluatedScripts} {
		all, _, _ := r.tx.Get(list, cache.ident)
		for sha := range slices.Chunk(slices.Clone(all), shaLength) {
			r.remove(c, r.tx.Key(systemSpace, sha), cache.ident)
		}
		r.remove(c, list, cache.ident)
	}
	return data.OK
}

// maxCompiled bounds the sources whose compiled form the leader keeps, in bytes.
const maxCompiled = 4 << 20

// compiled returns a script that is ready to run. source is needed only the first time.
func (r *round) compiled(sha, source []byte) (*program, error) {
	s := r.scripts
	if p := s.programs[string(sha)]; p != nil {
		return p, nil
	}
	r.tx.AddWork(1024 + 8*len(source))
	p, err := script.Compile(source)
	if err != nil {
		return nil, err
	}
	if s.bytes += 1024 + len(source); s.bytes > maxCompiled || s.programs == nil {
		s.programs, s.bytes = map[string]*program{}, 0
	}
	s.programs[string(sha)] = &program{Program: p}
	return s.programs[string(sha)], nil
}
